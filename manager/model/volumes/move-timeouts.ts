/** How long the orchestrator follows a request to move tasks to other nodes. */
export const MOVE_TIMEOUT_MS = 600_000;

/**
 * How long a volume move keeps the service's tasks stopped. The client that copies the volume must renew the move
 * within this time.
 */
export const VOLUME_HOLD_MS = 60_000;
