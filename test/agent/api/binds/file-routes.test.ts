import test from 'ava';
import { bindFileRoutes } from '../../../../agent/api/binds/file-routes.ts';
import { ControlAccess } from '../../../../agent/api/engine/control-access.ts';
import { type Caller, SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { NodeState, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { nodeFixture, taskFixture } from '../../../support/objects.ts';

const BODY = {
  Source: './data',
  Secret: 'shop_bind.1',
  Databases: [],
  Files: ['directory content'],
};
const PREPARATION = { ...BODY, Nodes: ['own'], Keep: [], Overwrite: [], Strict: true };

const token = (role: Caller['role'], prefix: string): Caller => ({
  ...SOCKET_CALLER,
  role,
  mayUseHosts: false,
  scope: [{ prefixes: [prefix], labels: [] }],
});

async function post(action: 'compare' | 'prepare', caller: Caller, body: object) {
  const objects = [nodeFixture({ id: 'own', description: { hostname: 'h1' } })];
  const calls: string[] = [];
  const routes = bindFileRoutes({
    access: { control: () => ({ list: async () => ({ objects }) }) } as never,
    hosts: { send: () => Promise.reject(new Error('unexpected')) },
    nodeId: () => 'own',
    clock: new ManualClock(),
    bindVolumes: {
      compare: async (name, { Files }) => {
        calls.push(`compare ${name} with ${Files?.length ?? 'no'} files`);
        return Files ? { State: 'compared', InUse: true } : { State: 'unknown-version' };
      },
      prepare: async (name) => void calls.push(`prepare ${name}`),
    },
  });
  const handler = routes.find(([pattern]) => pattern.endsWith(action))?.[1];
  const call = {
    caller,
    params: { name: 'shop' },
    json: async () => body,
    signal: new AbortController().signal,
  };
  await handler?.(call as never);
  return calls;
}

test("an operator's token reaches the binds of its own stack, without the hosts permission", async (t) => {
  const [caller, volume] = [token('operator', 'shop_'), 'shop_bind-data-d888200a'];
  t.deepEqual(await post('compare', caller, BODY), [
    `compare ${volume} with no files`,
    `compare ${volume} with 1 files`,
  ]);
  t.deepEqual(await post('prepare', caller, PREPARATION), [`prepare ${volume}`]);
});

/** Compares a volume that no task mounts. `get` is the manager's lookup of a cluster volume. */
async function compareUnmounted(get: (kind: string, name: string) => Promise<object>) {
  const objects = [nodeFixture({ id: 'own', description: { features: [...FEATURES] } })];
  const membership = { localStatus: () => ({ localState: 'active', isManager: true }) };
  const client = { list: async () => ({ objects }), get };
  const [[, handler] = []] = bindFileRoutes({
    access: new ControlAccess(membership as never, () => client as never),
    nodeId: () => 'own',
    bindVolumes: { compare: async () => ({ State: 'compared', InUse: false }) },
  } as never);
  const { signal } = new AbortController();
  const call = { caller: SOCKET_CALLER, params: { name: 'shop' }, json: async () => BODY, signal };
  return JSON.stringify(await handler?.(call as never));
}

test('a replicated volume that no task mounts is reported as unchecked', async (t) => {
  const get = async (_: string, name: string) => ({ spec: { name } });
  t.regex(await compareUnmounted(get), /unchecked.*no running task mounts/);
});

test('a local volume that no task mounts is compared', async (t) => {
  const get = () => Promise.reject(new ShoalError('not-found', 'no such volume'));
  t.regex(await compareUnmounted(get), /compared/);
});

test('the copy on a down node is not in use unless a task can still mount it there', async (t) => {
  const volume = 'shop_bind-data-d888200a';
  const node = nodeFixture({ id: 'n', description: {}, status: { state: NodeState.DOWN } });
  const copyWith = async (source: string, state: TaskState) => {
    const spec = { container: { mounts: [{ type: 'volume', source }] } };
    const task = taskFixture({ nodeId: 'n', spec, status: { state } });
    const client = {
      list: async (kind: string) => ({ objects: [kind === 'node' ? node : task] }),
      get: async () => ({}),
    };
    const [[, handler] = []] = bindFileRoutes({ access: { control: () => client } } as never);
    const call = { caller: SOCKET_CALLER, params: { name: 'shop' }, json: async () => BODY };
    const reply = JSON.stringify(await handler?.(call as never));
    t.regex(reply, /unchecked.*it is down/);
    return /InUse\W+false/.test(reply) ? 'unused' : 'unknown';
  };
  t.is(await copyWith('other', TaskState.RUNNING), 'unused');
  t.is(await copyWith(volume, TaskState.SHUTDOWN), 'unused');
  t.is(await copyWith(volume, TaskState.RUNNING), 'unknown');
  t.is(await copyWith(volume, TaskState.ORPHANED), 'unknown');
});

test('other teams, viewers and malformed requests are refused', async (t) => {
  for (const action of ['compare', 'prepare'] as const) {
    await t.throwsAsync(post(action, token('operator', 'blog_'), PREPARATION), {
      message: /outside of the scope/,
    });
    await t.throwsAsync(post(action, token('viewer', 'shop_'), PREPARATION), {
      message: /requires the operator role/,
    });
    await t.throwsAsync(post(action, SOCKET_CALLER, { Source: 1 }), { message: /^invalid body/ });
  }
});
