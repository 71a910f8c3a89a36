/** The user has interrupted a command. */
export class InterruptedError extends Error {}
