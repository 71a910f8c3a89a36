/** The ALPN protocol that managers use for relayed calls, which share a port with image transfers between hosts. */
export const TASKS_PROTOCOL = 'shoal-tasks';
