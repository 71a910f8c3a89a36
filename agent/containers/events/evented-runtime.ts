import type { Runtime } from '../runtime/types.ts';
import { containerEvent } from './container-events.ts';
import type { EventBus } from './events.ts';

/**
 * Wraps the runtime that tasks use so that container operations publish events. Start and exit events come from
 * `publishLifecycleEvents`.
 */
export function eventedRuntime(runtime: Runtime, events: EventBus): Runtime {
  const emit = async (id: string, action: string, extra: Readonly<Record<string, string>> = {}) => {
    const container = await runtime.get(id);
    if (container !== undefined) events.publish(containerEvent(container.config, action, extra));
  };
  return {
    userOf: (config) => runtime.userOf(config),
    prefetch: (image) => runtime.prefetch(image),
    async create(config, image, files, signal) {
      await runtime.create(config, image, files, signal);
      events.publish(containerEvent(config, 'create'));
    },
    restoreSecrets: (id, files) => runtime.restoreSecrets(id, files),
    start: (id, signal, change) => runtime.start(id, signal, change),
    async kill(id, signal) {
      await runtime.kill(id, signal);
      await emit(id, 'kill', { signal: String(signal) });
    },
    async remove(id, options) {
      const container = await runtime.get(id);
      await runtime.remove(id, options);
      if (container !== undefined) events.publish(containerEvent(container.config, 'destroy'));
    },
    list: () => runtime.list(),
    get: (id) => runtime.get(id),
    wait: (id, signal) => runtime.wait(id, signal),
    events: (signal) => runtime.events(signal),
    exec: (id, exec, signal) => runtime.exec(id, exec, signal),
    attach: (id, streams, signal) => runtime.attach(id, streams, signal),
    resize: (id, width, height) => runtime.resize(id, width, height),
    async pause(id) {
      await runtime.pause(id);
      await emit(id, 'pause');
    },
    async unpause(id) {
      await runtime.unpause(id);
      await emit(id, 'unpause');
    },
    async update(id, resources) {
      await runtime.update(id, resources);
      await emit(id, 'update');
    },
    configure: (id, change) => runtime.configure(id, change),
    withRoot: (id, use) => runtime.withRoot(id, use),
    logs: (id, query, signal) => runtime.logs(id, query, signal),
    stats: (id) => runtime.stats(id),
    writtenBytes: (id) => runtime.writtenBytes(id),
    directoryOf: (id) => runtime.directoryOf(id),
    processes: (id) => runtime.processes(id),
  };
}
