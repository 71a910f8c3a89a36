// The datagrams between a proxy and the node of a task. Each is a task ID, a space and a number.

/** In a query, `value` is the task's routed port. In a report, it is the task's backlog. */
export type Message = Readonly<{ taskId: string; value: number }>;

export const formatMessage = ({ taskId, value }: Message) => `${taskId} ${value}`;

/** Returns undefined for a malformed datagram. Later versions can append fields. */
export function parseMessage(text: string): Message | undefined {
  const [, taskId, value] = /^([\w-]{1,64}) (\d{1,7})(?: |$)/.exec(text) ?? [];
  return taskId === undefined ? undefined : { taskId, value: Number(value) };
}
