// The commands that call the `/swarm` routes of the Engine API, which create a cluster and change its membership.

import type { SwarmJson } from '../../shared/docker/api/swarm.ts';
import { initialSpec } from '../../shared/docker/api/swarm.ts';
import { systemClock } from '../../shared/io/system.ts';
import { labelledToken } from '../../shared/pki/io/labelled-token.ts';
import { formatJoinToken, parseJoinToken } from '../../shared/pki/join-token.ts';
import {
  oneArgument,
  positiveInteger,
  requireArguments,
  switchOf,
  UsageError,
} from '../command-line/arguments.ts';
import { command, type Flags } from '../command-line/command.ts';
import { parseTimeoutMs } from '../command-line/timeout-flag.ts';
import { readToken } from '../files/io/input-file.ts';
import { interruptible } from '../follow/io/interruptible.ts';
import { printLine, printNote, warn } from '../output/io/output.ts';
import { announceRemoval } from '../output/io/removal.ts';
import { joinCluster } from '../provision/io/join.ts';
import { ADDRESS_RANGE_FLAG, addressRangesOf } from './address-ranges.ts';

const ADVERTISE = {
  'advertise-addr': {
    value: 'ADDRESS',
    about: 'Address advertised to other nodes (default: detected automatically)',
  },
} as const satisfies Flags;

const LISTEN = {
  'listen-addr': {
    value: 'ADDRESS[:PORT]',
    about: 'Address to listen on for cluster traffic (default: 0.0.0.0:2377)',
  },
} as const satisfies Flags;
const LISTEN_ADDRESS = '0.0.0.0:2377';

export const clusterCreate = command({
  name: 'create',
  about: 'Create a cluster on this host, where Shoal is already installed',
  flags: {
    ...ADVERTISE,
    ...LISTEN,
    'data-path-port': {
      value: 'PORT',
      about: 'UDP port for overlay network (VXLAN) traffic (default: 4789)',
    },
    ...ADDRESS_RANGE_FLAG,
    mesh: { about: 'Encrypt the traffic between nodes with a WireGuard mesh (default)' },
    'no-mesh': { about: 'Do not connect the nodes with WireGuard' },
    'force-new-cluster': {
      about:
        "Recover from the permanent loss of a majority of the managers. This manager keeps the cluster's state and becomes the only manager",
    },
  },
  failover: 'never',
  examples: [
    'shoal cluster create',
    'shoal cluster create --advertise-addr 10.0.0.1',
    'shoal cluster create --no-mesh',
    'shoal cluster create --listen-addr 0.0.0.0:3377 --data-path-port 4790',
  ],
  async run({ engine, flags }) {
    const ranges = addressRangesOf(flags['address-range']);
    const id = await engine.post<string>('/swarm/init', {
      ListenAddr: flags['listen-addr'] ?? LISTEN_ADDRESS,
      AdvertiseAddr: flags['advertise-addr'] ?? '',
      DataPathPort: positiveInteger('--data-path-port', flags['data-path-port']),
      ForceNewCluster: flags['force-new-cluster'] === true,
      // A manager that forces a new cluster ignores the spec, and keeps its settings.
      ...initialSpec(switchOf(flags, 'mesh') ?? true, ranges),
    });
    await engine.adoptCluster();
    if (flags['force-new-cluster'])
      return printLine(`This node (${id}) is now the only manager of the cluster.`);
    printLine(
      `This node (${id}) is the first manager of a new cluster. To add nodes, run "shoal cluster join-token worker|manager".`,
    );
  },
});

export const nodeJoin = command({
  name: 'join',
  about: 'Join this host to a cluster, as a worker or manager',
  takes: 'HOST:PORT...',
  flags: {
    token: {
      value: 'TOKEN',
      about:
        'Join token. Other users of this host can see it in the process list, so prefer --token-file',
    },
    'token-file': {
      value: 'FILE',
      about: 'Read the join token from a file, or "-" for standard input',
    },
    ...ADVERTISE,
    ...LISTEN,
    wait: {
      about:
        'Retry until shoald is running on this host, and a manager responds whose cluster has a leader',
    },
    timeout: { value: 'DURATION', about: 'Time after which --wait stops trying (default: 15m)' },
  },
  failover: 'never',
  examples: [
    'shoal node join --token-file token.txt 10.0.0.1:2377',
    'shoal node join --wait --token-file token.txt 10.0.0.1 10.0.0.2 10.0.0.3',
  ],
  async run({ engine, flags, rest }) {
    const remotes = requireArguments(rest, 'HOST:PORT');
    // --wait would take such an address for a name that does not resolve yet.
    const invalid = remotes.find((remote) => /^(:\d*)?$|[\s,]/.test(remote));
    if (invalid !== undefined)
      throw new UsageError(
        `invalid address "${invalid}": give each manager as a separate HOST[:PORT]`,
      );
    if (flags.timeout !== undefined && !flags.wait)
      throw new UsageError('--timeout requires --wait');
    const timeoutMs = parseTimeoutMs(flags.timeout);
    const file = flags['token-file'];
    const token = file === undefined ? flags.token : await readToken(file);
    if (token === undefined) throw new UsageError('"node join" requires --token or --token-file');
    const request = {
      ListenAddr: flags['listen-addr'] ?? LISTEN_ADDRESS,
      AdvertiseAddr: flags['advertise-addr'] ?? '',
      RemoteAddrs: remotes,
      JoinToken: token,
    };
    const report = (line: string) => printNote(`${line}\n`);
    const wait = flags.wait ? { timeoutMs, clock: systemClock, report } : undefined;
    const { AlreadyJoined, Warnings = [] } = await interruptible(
      engine,
      () => joinCluster(engine, request, wait),
      () => 'run the same command again to join, or to confirm that this node has joined',
    );
    for (const warning of Warnings) warn(warning);
    printLine(
      AlreadyJoined
        ? 'This node is already in the cluster. Nothing was changed.'
        : 'This node joined the cluster.',
    );
  },
});

export const joinToken = command({
  name: 'join-token',
  about: 'Print the join token for workers or managers',
  takes: 'worker|manager',
  flags: {
    label: {
      value: 'KEY=VALUE',
      many: true,
      about: 'Set a node label on the workers that join with this token',
    },
  },
  examples: ['shoal cluster join-token worker', 'shoal cluster join-token worker --label zone=b'],
  async run({ engine, flags, rest }) {
    const role = oneArgument(rest, 'worker or manager');
    const { JoinTokens } = await engine.get<SwarmJson>('/swarm');
    if (role !== 'worker' && role !== 'manager')
      throw new UsageError(`unknown role "${role}": use worker or manager`);
    const labels = flags.label ?? [];
    if (labels.length === 0) printLine(role === 'worker' ? JoinTokens.Worker : JoinTokens.Manager);
    else if (role === 'worker') printLine(tokenWithLabels(JoinTokens, labels));
    else
      throw new UsageError(
        '--label applies only to worker tokens: to label a manager, use "shoal node label"',
      );
  },
});

function tokenWithLabels(
  { Worker, Manager }: SwarmJson['JoinTokens'],
  texts: readonly string[],
): string {
  if (!Manager) throw new UsageError('only administrators can create a join token with labels');
  const labels = texts.map((text) => {
    const [, key, value] = /^([^=\s]+)=(.*)$/s.exec(text) ?? [];
    if (key === undefined) throw new UsageError(`invalid --label "${text}": expected KEY=VALUE`);
    return [key, value];
  });
  const { rootDigest, secret: workerSecret } = parseJoinToken(Worker);
  const secrets = { workerSecret, managerSecret: parseJoinToken(Manager).secret };
  return formatJoinToken(labelledToken(rootDigest, secrets, Object.fromEntries(labels)));
}

export const unlockKey = command({
  name: 'unlock-key',
  about: 'Print the key that unlocks a manager after a restart',
  examples: ['shoal cluster unlock-key'],
  async run({ engine }) {
    printLine((await engine.get<{ UnlockKey: string }>('/swarm/unlockkey')).UnlockKey);
  },
});

export const nodeUnlock = command({
  name: 'unlock',
  about: 'Unlock this manager after a restart',
  flags: {
    'key-file': {
      value: 'FILE',
      about: 'Read the unlock key from a file, or "-" for standard input (required)',
    },
  },
  failover: 'never',
  examples: ['shoal node unlock --key-file key.txt'],
  async run({ engine, flags }) {
    if (flags['key-file'] === undefined) throw new UsageError('"node unlock" requires --key-file');
    await engine.post('/swarm/unlock', { UnlockKey: await readToken(flags['key-file']) });
  },
});

export const nodeLeave = command({
  name: 'leave',
  about: 'Make this host leave its cluster',
  flags: { force: { about: 'Leave even if this node is a manager' } },
  failover: 'never',
  examples: ['shoal node leave', 'shoal node leave --force'],
  async run({ engine, flags }) {
    announceRemoval(engine, 'the connected node');
    await engine.post(`/swarm/leave${flags.force ? '?force=1' : ''}`);
  },
});
