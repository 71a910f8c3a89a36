/**
 * The placeholder for the address of a container's host in `--host` and `extra_hosts`. Each node substitutes its own
 * address.
 */
export const HOST_GATEWAY = 'host-gateway';
