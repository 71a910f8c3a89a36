import type { TaskJson } from '../../../shared/docker/api/swarm.ts';
import { FrameReader } from '../../../shared/docker/stream-frames.ts';
import { MIGRATE_HELPER_LABEL } from '../../../shared/labels/names.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { follow } from '../../follow/io/follow.ts';
import { CAT, SLEEP } from './helper-image.ts';

export type Secret = Readonly<{ id: string; name: string }>;

const HELPER = { subject: 'the helper task that reads secrets', check: 'docker service ls' };
const START_TIMEOUT_MS = 60_000;
const REMOVAL_TIMEOUT_MS = 20_000;
/**
 * Lifetime of the temporary task that reads Docker's secrets, so that it exits even if the CLI is killed before
 * removing it.
 */
const LIFETIME_S = 600;

/**
 * Reads secrets from the Docker swarm and returns their contents by ID. Only tasks can read secrets, so a helper task
 * on this node mounts them in memory, and an exec prints each one through the daemon's socket. Logging is disabled for
 * the task.
 */
export async function readSecrets(
  from: Engine,
  nodeId: string,
  image: string,
  secrets: readonly Secret[],
  signal: AbortSignal,
): Promise<ReadonlyMap<string, Buffer>> {
  const { ID } = await from.post<{ ID: string }>('/services/create', {
    Name: `shoal-migrate-${process.pid}`,
    Labels: { [MIGRATE_HELPER_LABEL]: 'secrets' },
    Mode: { Replicated: { Replicas: 1 } },
    TaskTemplate: {
      ContainerSpec: {
        Image: image,
        Command: [SLEEP, String(LIFETIME_S)],
        Labels: { [MIGRATE_HELPER_LABEL]: 'secrets' },
        StopSignal: 'SIGKILL',
        Secrets: secrets.map(({ id, name }, index) => ({
          SecretID: id,
          SecretName: name,
          File: { Name: String(index), UID: '0', GID: '0', Mode: 0o400 },
        })),
      },
      LogDriver: { Name: 'none' },
      RestartPolicy: { Condition: 'none' },
      Placement: { Constraints: [`node.id==${nodeId}`] },
    },
  });
  let container = '';
  try {
    container = await waitUntilStarted(from, ID, signal);
    const contents = new Map<string, Buffer>();
    for (const [index, { id, name }] of secrets.entries()) {
      signal.throwIfAborted();
      contents.set(id, await readSecretFile(from, container, `/run/secrets/${index}`, name));
    }
    return contents;
  } finally {
    await from.remove(`/services/${ID}`);
    if (container !== '') await waitUntilRemoved(from, container);
  }
}

/** Waits until the helper container is removed, because its image cannot be removed before that. */
async function waitUntilRemoved(from: Engine, container: string): Promise<void> {
  const end = performance.now() + REMOVAL_TIMEOUT_MS;
  const filters = { id: [container] };
  await follow(HELPER, async () => {
    const found = await from.get<object[]>('/containers/json?all=1', filters);
    return found.length === 0 || performance.now() > end || undefined;
  });
}

function waitUntilStarted(from: Engine, serviceId: string, signal: AbortSignal): Promise<string> {
  const end = performance.now() + START_TIMEOUT_MS;
  return follow({ ...HELPER, signal }, async () => {
    const [task] = await from.get<TaskJson[]>('/tasks', { service: [serviceId] });
    const { State = 'new', Err = '', ContainerStatus } = task?.Status ?? {};
    const id = ContainerStatus?.ContainerID ?? '';
    if (State === 'running' && id !== '') return id;
    const isOver = ['failed', 'rejected', 'complete', 'shutdown'].includes(State);
    if (isOver || performance.now() > end) {
      throw new Error(
        `the helper task that reads secrets did not start on this Docker manager (${State}${Err && `: ${Err}`}): check that the node's availability is active`,
      );
    }
    return undefined;
  });
}

async function readSecretFile(from: Engine, container: string, path: string, name: string) {
  const { Id } = await from.post<{ Id: string }>(`/containers/${container}/exec`, {
    Cmd: [CAT, path],
    AttachStdout: true,
    AttachStderr: true,
  });
  const frames = new FrameReader();
  const parts: Uint8Array[] = [];
  for await (const chunk of await from.postStream(`/exec/${Id}/start`, {})) {
    for (const { stream, data } of frames.push(chunk as Uint8Array)) {
      if (stream === 1) parts.push(data);
    }
  }
  const { ExitCode } = await from.get<{ ExitCode: number }>(`/exec/${Id}/json`);
  if (ExitCode !== 0) throw new Error(`cannot read secret ${name} from Docker`);
  return Buffer.concat(parts);
}
