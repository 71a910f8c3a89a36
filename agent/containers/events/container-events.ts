import type { Caller } from '../../../shared/access/caller.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import { MODE_NETWORK_IDS } from '../../network/bridge/definitions.ts';
import type { ContainerConfig, Runtime } from '../runtime/types.ts';
import type { EventBus, NewEvent } from './events.ts';
import { networkEvent } from './network-events.ts';

/** Returns a container event in Docker's format, with the image, name and labels as attributes. */
export function containerEvent(
  config: Pick<ContainerConfig, 'id' | 'name' | 'image' | 'labels'>,
  action: string,
  extra: Readonly<Record<string, string>> = {},
): NewEvent {
  return {
    type: 'container',
    action,
    actorId: config.id,
    attributes: { ...config.labels, image: config.image, name: config.name, ...extra },
  };
}

/**
 * Returns the event attributes that identify a remote API caller by name and address. They are empty for a caller on
 * the local socket. Docker's events do not have these attributes.
 */
export function doneBy({ name, way, from }: Caller): Readonly<Record<string, string>> {
  return way === 'socket' && from === '' ? {} : { by: name, from };
}

/** Publishes Docker's `health_status` event for a container. */
export async function publishHealth(
  deps: Readonly<{ runtime: Pick<Runtime, 'get'>; events: EventBus; log: Log }>,
  containerId: string,
  status: string,
): Promise<void> {
  try {
    const container = await deps.runtime.get(containerId);
    if (container === undefined) return;
    deps.events.publish(containerEvent(container.config, `health_status: ${status}`));
  } catch (error) {
    const why = messageOf(error);
    deps.log.warn('failed to publish a container health event', { id: containerId, error: why });
  }
}

/**
 * Publishes container start and exit events until the signal aborts. The events are taken from the container runtime,
 * because only the runtime has them in the correct order.
 */
export async function publishLifecycleEvents(
  { runtime, events }: Readonly<{ runtime: Pick<Runtime, 'events'>; events: EventBus }>,
  signal: AbortSignal,
): Promise<void> {
  for await (const event of runtime.events(signal)) {
    if (event.kind === 'start' || event.kind === 'exit') {
      for (const each of attachmentEvents(event.config, event.kind)) events.publish(each);
    }
    if (event.kind === 'start' || event.kind === 'oom')
      events.publish(containerEvent(event.config, event.kind));
    if (event.kind !== 'exit') continue;
    const { exitCode, startedAtMs, atMs } = event;
    events.publish(
      containerEvent(event.config, 'die', {
        exitCode: String(exitCode),
        execDuration: String(Math.max(0, Math.floor((atMs - startedAtMs) / 1_000))),
      }),
    );
  }
}

/**
 * Returns the volume and network events for a container's start or exit. Only the networks `host` and `none` are
 * covered here, because they need no setup that would publish an event.
 */
function attachmentEvents(
  { id, mounts, network }: ContainerConfig,
  at: 'start' | 'exit',
): NewEvent[] {
  const isStart = at === 'start';
  const events = mounts.flatMap((mount): NewEvent[] => {
    if (mount.type !== 'volume') return [];
    const details = {
      destination: mount.target,
      'read/write': String(!mount.readOnly),
      propagation: '',
    };
    const attributes = { container: id, driver: mount.driver || 'local', ...(isStart && details) };
    return [
      { type: 'volume', action: isStart ? 'mount' : 'unmount', actorId: mount.name, attributes },
    ];
  });
  const { mode } = network;
  if (mode === 'netns') return events;
  const named = { id: MODE_NETWORK_IDS[mode], name: mode, driver: mode === 'none' ? 'null' : mode };
  const action = isStart ? 'connect' : 'disconnect';
  return [...events, networkEvent({ action, network: named, containerId: id })];
}
