import type { Task } from '../../gen/shoal/v1/objects.ts';

// A standalone container on a cluster network is stored as a task without a service. The task holds the container's
// address and is distributed to the network's nodes like any other task.

/** Docker's runtime name for an attachment task. Other tasks have the runtime `container`. */
export const ATTACHMENT_RUNTIME = 'attachment';

/** The network options with which an attachment task requests a specific IPv4 or IPv6 address. */
export const ADDRESS_OPTION = 'address';
export const ADDRESS6_OPTION = 'address6';

export function isAttachment({ serviceId }: Pick<Task, 'serviceId'>): boolean {
  return serviceId === '';
}
