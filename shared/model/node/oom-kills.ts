/** How long a node reports an OOM kill. */
export const OOM_KILLS_REPORTED_MS = 3_600_000;
