import {
  POOL_HOST_LABEL,
  PRIVATE_ADDRESS_LABEL,
  PUBLIC_ADDRESS_LABEL,
  REPLACES_LABEL,
  RESTORED_LABEL,
  SSH_ADDRESS_LABEL,
} from '../../labels/names.ts';

/** Labels that describe one server, and how it was set up. */
const OF_SERVER = [
  SSH_ADDRESS_LABEL,
  POOL_HOST_LABEL,
  PRIVATE_ADDRESS_LABEL,
  PUBLIC_ADDRESS_LABEL,
  REPLACES_LABEL,
  RESTORED_LABEL,
];

/** Returns the labels that a node takes over from the one that it replaces, so that placement constraints keep matching. */
export function inheritedLabels(labels: Readonly<Record<string, string>> | null | undefined) {
  return Object.fromEntries(
    Object.entries(labels ?? {}).filter(([key]) => !OF_SERVER.includes(key)),
  );
}
