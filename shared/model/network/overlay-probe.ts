/**
 * Size of the UDP payload with which a manager tests whether a node's data path port is open. A probe is shorter than a
 * VXLAN header, so the kernel discards it.
 */
export const PROBE_BYTES = 1;
/** The value of a probe's UDP length field, which includes the header. */
export const PROBE_UDP_LENGTH = 8 + PROBE_BYTES;
