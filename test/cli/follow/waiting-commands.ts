// A scenario for each command that waits. Services, stacks, nodes and cluster volumes use the real control plane. Scripts
// stand in for the leader's other loops, which need real hosts.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Engine } from '../../../cli/engine/io/engine.ts';
import { updateNode, waitFor } from '../../../cli/provision/io/nodes.ts';
import { sha256 } from '../../../cli/provision/io/package-files.ts';
import { converge } from '../../../cli/service/io/converge.ts';
import { OneOffTask } from '../../../cli/task/io/one-off-task.ts';
import { createAction, removeAction, updateAction } from '../../../manager/store/tables.ts';
import type { NodeJson, ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { BackupStatus, TaskState, Volume } from '../../../shared/gen/shoal/v1/objects.ts';
import type { EngineHost } from '../../support/engine-host.ts';
import type { Script } from '../../support/failing-managers.ts';
import { provision, publishOn, storedVolume } from '../../support/volumes.ts';

/** `shoal` runs a command line without faults. Its `DIR` is a temporary directory. */
export type Setting = Readonly<{
  host: EngineHost;
  engine: Engine;
  shoal: (line: string) => Promise<void>;
  teardown: (close: () => Promise<void>) => void;
}>;

export type Scenario = Readonly<{
  line: string;
  /** Distinguishes the scenarios of one command line. */
  variant?: string;
  prepare?(setting: Setting): Promise<unknown>;
  /** Runs instead of the command line. */
  run?(engine: Engine): Promise<unknown>;
  script?(host: EngineHost): Script;
  /** Does the work of a volume driver or of the leader. It is called once, after the first write. */
  drive?(host: EngineHost): Promise<unknown>;
  /** The request that must be applied exactly once. */
  once?: RegExp;
  /** Reports whether the operation has finished. It is called as soon as the command has. */
  isDone(host: EngineHost, script: Script): boolean;
}>;

const UPDATE = /^POST \/services\/\w+\/update$/;
const MAINTENANCE = 'GET /cluster/maintenance';
const SCHEDULE = 'GET /cluster/backup-schedule';
const REPLACEMENTS = 'GET /cluster/volume-replacements';
const BACKUP = 'shoal-volume-k3x9-data-20260105T030000Z.backup';
const LOCATIONS = 'GET /cluster/volume-locations';
const CERTIFICATES = 'GET /cluster/ingress/certificates';
const PACKAGE = 'shoal_9.0.0_amd64.deb';
/** Makes updates finish without a monitoring period. */
const UpdateConfig = { Monitor: 1 };

const service = (host: EngineHost, name = 'web') => host.store.byName('service', name);
const imageOf = (host: EngineHost, name = 'web') =>
  service(host, name)?.spec?.task?.container?.image.replace(/@.*/, '');
const nodeId = (host: EngineHost, name: string) =>
  [...host.store.all('node')].find((node) => node.description?.hostname === name)?.id ?? '';
const tasksIn = (host: EngineHost, state: TaskState) =>
  [...host.store.all('task')].filter(({ status }) => status?.state === state);
const runningOn = (host: EngineHost, name: string) =>
  tasksIn(host, TaskState.RUNNING).filter((task) => task.nodeId === nodeId(host, name)).length;
const createWeb = async ({ engine }: Setting, Labels: object = {}) => {
  const TaskTemplate = { ContainerSpec: { Image: 'web:1' } };
  const Mode = { Replicated: { Replicas: 2 } };
  const spec = {
    Name: 'web',
    Labels,
    TaskTemplate,
    Mode,
    UpdateConfig,
    RollbackConfig: UpdateConfig,
  };
  await converge(engine, (await engine.post<{ ID: string }>('/services/create', spec)).ID);
};

async function writeStack({ host }: Setting, image: string): Promise<void> {
  const deploy = '{update_config: {monitor: 1ms}, rollback_config: {monitor: 1ms}}';
  const file = `services: {web: {image: "${image}", configs: [site], deploy: ${deploy}}}
configs: {site: {content: "${image}"}}`;
  await writeFile(join(host.folder, 'compose.yaml'), file);
}

const DEPLOY = 'stack deploy --resolve-image never -c DIR/compose.yaml shop';

async function deploy(setting: Setting, ...images: string[]): Promise<void> {
  for (const image of images) {
    await writeStack(setting, image);
    await setting.shoal(DEPLOY);
  }
}

function rotation(kind: 'secret' | 'config', Kind: 'Secret' | 'Config'): Scenario {
  return {
    line: `${kind} rotate key DIR/key`,
    async prepare({ host, engine }) {
      await writeFile(join(host.folder, 'key'), 'new');
      const { ID } = await engine.post<{ ID: string }>(`/${kind}s/create`, {
        Name: 'key',
        Data: btoa('old'),
      });
      const File = { Name: 'key', UID: '0', GID: '0', Mode: 0o444 };
      const reference = { [`${Kind}ID`]: ID, [`${Kind}Name`]: 'key', File };
      const ContainerSpec = { Image: 'web:1', [`${Kind}s`]: [reference] };
      const spec = { Name: 'web', TaskTemplate: { ContainerSpec }, UpdateConfig };
      await engine.post('/services/create', spec);
    },
    once: UPDATE,
    isDone: (host) =>
      host.store.byName(kind, 'key') !== undefined &&
      tasksIn(host, TaskState.RUNNING).some(({ spec }) => /"key\.\w+"/.test(JSON.stringify(spec))),
  };
}

/** Returns a function that counts its calls, and reports from the third one on that an operation has finished. */
function thirdTime(): () => boolean {
  let count = 0;
  return () => ++count >= 3;
}

function backups(): Script {
  let [requested, done] = [0, 0];
  const hasFinished = thirdTime();
  return (call) => {
    if (call === 'POST /cluster/backup-schedule/run') return { Requests: ++requested };
    if (call !== SCHEDULE) return undefined;
    if (requested > 0 && hasFinished()) done = requested;
    return { Target: '/backups', Status: { Requests: done, Error: '', Name: 'b', Bytes: 1 } };
  };
}

/** A manager that has replaced the volume `data` before, and ends another replacement after a few reads. */
function replacements(): Script {
  const Volumes = [
    { Volume: 'data', NodeID: 'n1', NodeName: 'h1', PreviousNodeName: '', SetAside: 'old' },
  ];
  const of = (ID: string, Phase: string) => ({
    ID,
    Phase,
    Problem: '',
    Progress: '',
    Warnings: [],
    Volumes,
  });
  const hasFinished = thirdTime();
  let id: string | undefined;
  return (call, body) => {
    if (call === 'POST /cluster/volume-replacements') {
      id = (body as { ID: string }).ID;
      return {};
    }
    if (call !== REPLACEMENTS) return undefined;
    return [of('earlier', 'done'), ...(id ? [of(id, hasFinished() ? 'done' : 'filling')] : [])];
  };
}

/** A manager whose plan, once it has started or been cancelled, ends after a few reads. */
function plans(existing?: string): Script {
  let Plan = existing && { ID: existing, Kind: 'reboot', State: 'paused', Message: '' };
  const hasFinished = thirdTime();
  const backup = backups();
  const Description = { Hostname: 'h1', Platform: { Architecture: 'x86_64' } };
  return (call, body) => {
    if (call === 'GET /nodes') return [{ ID: 'n1', Description, Status: { State: 'ready' } }];
    if (call.startsWith('POST /cluster/packages/')) return {};
    if (body.Action === 'preview') return { Previews: [] };
    if (call === 'POST /cluster/maintenance') {
      const ID = String(body.PlanID ?? existing);
      // A second plan would replace the first one, and the command would fail.
      if (!Plan || Plan.ID !== ID || existing)
        Plan = { ID, Kind: 'reboot', State: existing ? 'cancelling' : 'running', Message: '' };
      return {};
    }
    if (call !== MAINTENANCE) return backup(call, body);
    if (Plan && Plan.State !== 'paused' && hasFinished())
      Plan = { ...Plan, State: existing ? 'cancelled' : 'completed' };
    const Phase = Plan && Plan.State === 'completed' ? 'done' : '';
    const node = { ID: 'n1', Hostname: 'h1', Version: '8.0.0', Phase };
    return { Plan, Nodes: [node] };
  };
}

/** Reports whether the next response of a script already describes the end. A script needs three reads to get there. */
const shows = (call: string, pattern: RegExp) => (_: EngineHost, script: Script) =>
  pattern.test(JSON.stringify(script(call, {})));

/** A node whose Raft membership follows its role after a few reads. */
function roleChange(verb: 'promote' | 'demote', after: object | undefined): Scenario {
  return {
    line: `node ${verb} n2`,
    script() {
      const hasFinished = thirdTime();
      const [Role, before] = after
        ? ['worker', undefined]
        : ['manager', { Reachability: 'reachable' }];
      let Spec: Record<string, unknown> = { Role };
      return (call, body) => {
        if (call === 'POST /nodes/n2/update') Spec = body;
        else if (call !== 'GET /nodes/n2') return undefined;
        const ManagerStatus = Spec.Role !== Role && hasFinished() ? after : before;
        const Status = { State: 'ready' };
        return { ID: 'n2', Version: { Index: 1 }, Description: {}, Spec, Status, ManagerStatus };
      };
    },
    isDone: shows('GET /nodes/n2', after ? /reachable/ : /"ready"}}$/),
  };
}

/** Settings that the leader applies after a few reads. */
function dnsChange(line: string): Scenario {
  return {
    line,
    script() {
      let isChanged = false;
      const hasFinished = thirdTime();
      const lists = {
        Zones: ['test'],
        Delegated: [],
        Addresses: [],
        Withdrawn: [],
        PrivateNodes: [],
        Names: [],
      };
      return (call) => {
        if (!call.includes('/cluster/dns')) return undefined;
        if (call.startsWith('POST')) isChanged = true;
        const Applied = isChanged && call.startsWith('GET') && hasFinished();
        return { Provider: 'program', Server: '', Error: '', ...lists, Applied };
      };
    },
    isDone: shows('GET /cluster/dns', /"Applied":true/),
  };
}

/** A followed branch whose commit waits until a request changes that, and is deployed after a few more reads. */
function gitCommand(line: string, once?: RegExp): Scenario {
  return {
    line: `git ${line} --stack shop`,
    script() {
      const hasFinished = thirdTime();
      let State = 'waiting';
      return (call) => {
        if (call === 'GET /git') return [];
        if (!call.includes('/stacks/shop/git')) return undefined;
        if (call.startsWith('POST')) State = 'deploying';
        else if (State === 'deploying' && hasFinished()) State = 'deployed';
        const Since = new Date(State === 'waiting' ? 0 : 1_000).toISOString();
        const texts = { Subject: '', Message: '', Questions: [], Plan: [], Log: [] };
        const Commit = { Hash: '3f2a9c1', State, Since, ...texts };
        return { Stack: 'shop', Syncing: false, Head: Commit.Hash, Commit };
      };
    },
    ...(once && { once }),
    isDone: shows('GET /stacks/shop/git', /"deployed"/),
  };
}

async function createVolume({ host, shoal }: Setting): Promise<void> {
  await shoal('volume create --driver disk --required-bytes 1G --detach data');
  await provision(host, 'data');
}

export const SCENARIOS: readonly Scenario[] = [
  ...['--name web ', ''].map((name) => ({
    line: `service create ${name}--replicas 2 web:1`,
    once: /^POST \/services\/create$/,
    isDone: (host: EngineHost) => tasksIn(host, TaskState.RUNNING).length === 2,
  })),
  ...['service scale web=4', 'scale web=4'].map((line) => ({
    line,
    prepare: createWeb,
    once: UPDATE,
    isDone: (host: EngineHost) => tasksIn(host, TaskState.RUNNING).length === 4,
  })),
  ...['service restart web', 'restart web'].map((line) => ({
    line,
    prepare: createWeb,
    once: UPDATE,
    isDone: (host: EngineHost) => service(host)?.updateStatus?.state === 'completed',
  })),
  {
    line: 'run web',
    prepare: createWeb,
    // The streams are omitted, because they would be those of this process.
    async run(engine) {
      const task = new OneOffTask(engine, await engine.get<ServiceJson>('/services/web'));
      const { signal } = new AbortController();
      await task.create({}, signal);
      await task.start(Number.POSITIVE_INFINITY, signal);
    },
    isDone: (host) =>
      host.store
        .byKey('task', 'kind', 'one-off')
        .map((task) => task.desiredState)
        .join() === `${TaskState.RUNNING}`,
  },
  {
    line: 'service update web --image web:2',
    prepare: createWeb,
    once: UPDATE,
    isDone: (host) => service(host)?.updateStatus?.state === 'completed',
  },
  {
    line: 'service run-now job',
    prepare: ({ shoal }) => shoal('service create --name job --mode replicated-job --replicas 0 a'),
    once: UPDATE,
    isDone: (host) => Number(service(host, 'job')?.spec?.task?.forceUpdate) === 1,
  },
  {
    line: 'rollout abort web',
    async prepare(setting) {
      const { shoal, host } = setting;
      await createWeb(setting, { 'shoal.update-canary': '1' });
      await shoal('service update -d web --image web:2');
      await waitFor('the update', 60_000, async () => service(host)?.updateStatus !== undefined);
    },
    once: UPDATE,
    isDone: (host) => service(host)?.updateStatus?.state === 'rollback_completed',
  },
  {
    line: 'service rollback web',
    prepare: (setting) =>
      createWeb(setting).then(() => setting.shoal('service update web --image web:2')),
    once: UPDATE,
    isDone: (host) =>
      imageOf(host) === 'web:1' && service(host)?.updateStatus?.state === 'rollback_completed',
  },
  roleChange('promote', { Reachability: 'reachable' }),
  roleChange('demote', undefined),
  {
    line: 'cluster ca --rotate',
    script() {
      const hasFinished = thirdTime();
      let [Spec, Index, TrustRoot] = [{}, 1, 'old'];
      return (call, body) => {
        if (call === 'GET /nodes') return [];
        if (call === 'POST /swarm/update') [Spec, Index] = [body, Index + 1];
        else if (call !== 'GET /swarm') return undefined;
        else if (Index > 1 && hasFinished()) TrustRoot = 'new';
        const RootRotationInProgress = Index > 1 && TrustRoot === 'old';
        return { Spec, Version: { Index }, TLSInfo: { TrustRoot }, RootRotationInProgress };
      };
    },
    once: /^POST \/swarm\/update$/,
    isDone: shows('GET /swarm', /"new"/),
  },
  {
    line: 'service rebalance web',
    async prepare({ shoal, engine, host }) {
      await shoal('node drain h2');
      await shoal('service create --name web --replicas 4 web:1');
      await updateNode(engine, nodeId(host, 'h2'), (spec) => ({ ...spec, Availability: 'active' }));
    },
    isDone: (host) => runningOn(host, 'h1') === 2,
  },
  {
    line: DEPLOY.replace('stack ', ''),
    prepare: (setting) => writeStack(setting, 'web:1'),
    once: /^POST \/stacks\/shop\/releases$/,
    isDone: (host) => host.store.get('release', 'shop/1')?.state === 'deployed',
  },
  {
    line: `${DEPLOY} --note update`,
    prepare: (setting) => deploy(setting, 'web:1').then(() => writeStack(setting, 'web:2')),
    once: /^POST \/stacks\/shop\/releases$/,
    isDone: (host) => host.store.get('release', 'shop/2')?.state === 'deployed',
  },
  {
    line: 'rollback --detach --stack shop',
    prepare: (setting) => deploy(setting, 'web:1', 'web:2'),
    once: /^POST \/stacks\/shop\/rollback$/,
    isDone: (host) => imageOf(host, 'shop_web') === 'web:1',
  },
  {
    line: 'stack rollback shop',
    prepare: (setting) => deploy(setting, 'web:1', 'web:2'),
    once: /^POST \/stacks\/shop\/rollback$/,
    isDone: (host) =>
      imageOf(host, 'shop_web') === 'web:1' &&
      host.store.get('release', 'shop/3')?.state === 'deployed',
  },
  ...['follow https://git.test/shop.git', 'sync', 'resume'].map((line) => gitCommand(line)),
  gitCommand('approve 3f2a9c1', /\/approve$/),
  rotation('secret', 'Secret'),
  rotation('config', 'Config'),
  {
    line: 'node drain h2 --wait',
    prepare: createWeb,
    isDone: (host) => runningOn(host, 'h1') === 2 && runningOn(host, 'h2') === 0,
  },
  {
    line: 'node rm h2 --force',
    prepare: createWeb,
    once: /^DELETE \/nodes\//,
    isDone: (host) => nodeId(host, 'h2') === '',
  },
  // These commands need SSH. They change and await nodes with the same two functions.
  ...['node add', 'node replace', 'cluster prepare', 'cluster readdress'].map(
    (line): Scenario => ({
      line,
      async run(engine) {
        await updateNode(engine, 'h2', (spec) => ({ ...spec, Labels: { added: '' } }));
        const isReady = async () =>
          (await engine.get<NodeJson>('/nodes/h2')).Status.State === 'ready';
        await waitFor('the node to be ready', 60_000, isReady);
      },
      isDone: (host) => host.store.get('node', nodeId(host, 'h2'))?.spec?.labels.added === '',
    }),
  ),
  ...['dns enable --ttl 5s', 'dns adopt shop.test', 'dns resume'].map(dnsChange),
  {
    line: 'address add 203.0.113.10',
    script() {
      let isAdded = false;
      const hasFinished = thirdTime();
      const entry = { Address: '203.0.113.10', Provider: '', Secret: '', Problem: '' };
      return (call) => {
        if (!call.includes('/cluster/floating-addresses')) return undefined;
        if (call.startsWith('POST')) isAdded = true;
        if (!isAdded || !call.startsWith('GET')) return [];
        const held = { State: 'active', Holder: { ID: 'n1', Hostname: 'h1' } };
        return [{ ...entry, ...(hasFinished() ? held : { State: 'pending' }) }];
      };
    },
    isDone: shows('GET /cluster/floating-addresses', /"State":"active"/),
  },
  {
    line: 'cluster update --no-mesh',
    script() {
      const hasFinished = thirdTime();
      return (call) =>
        call === 'GET /nodes'
          ? [{ Status: { State: 'ready', Mesh: hasFinished() ? undefined : {} } }]
          : undefined;
    },
    isDone: shows('GET /nodes', /"ready"}/),
  },
  {
    line: 'backup now',
    async prepare({ engine }) {
      await engine.post('/secrets/create', { Name: 'pass', Data: btoa('correct horse') });
      const schedule = { Schedule: '@daily', Target: '/backups', PassphraseSecret: 'pass' };
      await engine.post('/cluster/backup-schedule', schedule);
    },
    drive: ({ store, writer }) =>
      writer.write(
        [...store.all('cluster')].map((cluster) =>
          updateAction('cluster', {
            ...cluster,
            backupStatus: BackupStatus.fromPartial({ requests: 1, name: 'b' }),
          }),
        ),
      ),
    isDone: ({ store }) =>
      store.cluster()?.spec?.backupSchedule?.requests === 1 &&
      store.cluster()?.backupStatus?.requests === 1,
  },
  {
    line: 'backup prune',
    script() {
      const hasFinished = thirdTime();
      return (call) => {
        if (call === 'POST /cluster/backup-schedule/prune') return { Requests: 1 };
        if (call !== SCHEDULE) return undefined;
        const Prune = hasFinished() ? { Requests: 1, Removed: 2, Error: '' } : undefined;
        return { Target: '/backups', KeepCount: 1, KeepForMs: 0, Status: { Prune } };
      };
    },
    isDone: shows(SCHEDULE, /"Removed":2/),
  },
  ...['volume empty data', 'volume revert data', `backup restore ${BACKUP} --replace`].map(
    (line) => ({
      line,
      script: replacements,
      isDone: shows(REPLACEMENTS, /"ID":"\w{9,}","Phase":"done"/),
    }),
  ),
  {
    line: 'cluster reboot --force',
    script: () => plans(),
    isDone: shows(MAINTENANCE, /completed/),
  },
  {
    line: `cluster upgrade DIR/${PACKAGE}`,
    async prepare({ host }) {
      await writeFile(join(host.folder, PACKAGE), 'package');
      const sum = `${sha256(Buffer.from('package'))}  ${PACKAGE}\n`;
      await writeFile(join(host.folder, 'SHA256SUMS'), sum);
    },
    script: () => plans(),
    isDone: shows(MAINTENANCE, /completed/),
  },
  {
    line: 'cluster maintenance cancel',
    script: () => plans('plan'),
    isDone: shows(MAINTENANCE, /cancelled/),
  },
  {
    line: 'cert renew shop.test',
    script() {
      let isRequested = false;
      const hasFinished = thirdTime();
      return (call) => {
        if (call.endsWith('/renew')) isRequested = true;
        if (call !== CERTIFICATES) return call.endsWith('/renew') ? {} : undefined;
        const isRenewed = isRequested && hasFinished();
        const state = isRenewed ? { ID: 'b', NotAfter: 'later' } : { ID: 'a', NotAfter: 'soon' };
        const RenewalRequested = isRequested && !isRenewed;
        return { Certificates: [{ Host: 'shop.test', RenewalRequested, ...state }] };
      };
    },
    once: /\/renew$/,
    isDone: shows(CERTIFICATES, /later/),
  },
  {
    line: 'volume move data --to h2',
    script() {
      const record = { ID: 'v', Volume: 'data', Services: [], PendingCleanups: [] };
      const Move = { ID: 'm', Phase: 'copying', NodeName: 'h2', Problem: '', CopiedBytes: 0 };
      let now: object = { ...record, NodeID: 'n1', NodeName: 'h1' };
      const hasFinished = thirdTime();
      return (call) => {
        if (call === 'GET /nodes') {
          const Status = { State: 'ready' };
          return [1, 2].map((n) => ({ ID: `n${n}`, Description: { Hostname: `h${n}` }, Status }));
        }
        if (call === 'POST /cluster/volume-locations/data') now = { ...now, Move };
        else if (call !== LOCATIONS) return undefined;
        else if ('Move' in now && hasFinished()) now = { ...record, NodeID: 'n2', NodeName: 'h2' };
        return [now];
      };
    },
    once: /^POST \/cluster\/volume-locations/,
    isDone: shows(LOCATIONS, /"NodeID":"n2"/),
  },
  {
    line: 'volume create --driver disk --required-bytes 1G data',
    drive: (host) => provision(host, 'data'),
    once: /^POST \/volumes\/create$/,
    isDone: (host) => storedVolume(host, 'data').info !== undefined,
  },
  {
    line: 'volume expand data 2G',
    prepare: createVolume,
    drive: (host) => provision(host, 'data'),
    isDone: (host) => storedVolume(host, 'data').info?.capacityBytes === 2 ** 31,
  },
  {
    line: 'volume snapshot create data monday',
    prepare: createVolume,
    drive: (host) => provision(host, 'data'),
    once: /\/snapshots$/,
    isDone: (host) => storedVolume(host, 'data').snapshots[0]?.ready === true,
  },
  {
    line: 'volume detach data lost',
    async prepare(setting) {
      await createVolume(setting);
      await publishOn(setting.host, 'data', 'lost');
    },
    drive: ({ store, writer }) =>
      writer.write([...store.all('claim')].map((claim) => removeAction('claim', claim.id))),
    isDone: (host) => host.store.count('claim') === 0,
  },
  {
    line: 'volume promote data h1 --accept-data-loss',
    prepare({ host }) {
      const replication = {
        copies: [nodeId(host, 'h1'), 'lost'],
        current: ['lost'],
        formatted: true,
      };
      const spec = { name: 'data', driver: 'replicated' };
      return host.writer.write([
        createAction('volume', Volume.fromPartial({ id: 'v', spec, replication })),
      ]);
    },
    drive(host) {
      const volume = storedVolume(host, 'data');
      const replication = volume.replication && {
        ...volume.replication,
        forced: '',
        beforePromotion: undefined,
      };
      return host.writer.write([updateAction('volume', { ...volume, replication })]);
    },
    once: /\/promote$/,
    isDone: (host) =>
      storedVolume(host, 'data').replication?.primary === nodeId(host, 'h1') &&
      storedVolume(host, 'data').replication?.forced === '',
  },
  {
    line: 'stack rm --volumes --yes shop',
    prepare: (setting) => deploy(setting, 'web:1'),
    once: /^DELETE \/stacks\/shop\/volumes$/,
    isDone: ({ store }) => store.count('service') + store.count('config') === 0,
  },
  {
    line: 'volume rm data',
    prepare: createVolume,
    drive: (host) => host.writer.write([removeAction('volume', storedVolume(host, 'data').id)]),
    isDone: (host) => host.store.count('volume') === 0,
  },
];
