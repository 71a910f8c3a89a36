import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { promisify } from 'node:util';
import { SeededRandom } from '../../sim/random.ts';
import { Nemesis } from '../nemesis.ts';
import { planFaults } from '../plan.ts';
import { Admin } from './admin.ts';
import { configureBackups, dataLane } from './data-operations.ts';
import { MANAGERS, OperatedHosts } from './hosts.ts';
import { Journal } from './journal.ts';
import { type ClusterState, leftoversOf, readState } from './leftovers.ts';
import { maintenanceLane, membershipLane } from './node-operations.ts';
import { type Context, Operator } from './operator.ts';
import type { Observations } from './quorum.ts';
import { HEARTBEAT_MS } from './quorum.ts';
import { FIRST_FILE, IMAGES, SLOTS, VOLUMES } from './stack.ts';
import { StackOperations } from './stack-operations.ts';
import { type RunRecord, STORES, violationsOf } from './verdict.ts';
import { Watcher } from './watcher.ts';
import { Workload } from './workload.ts';

/**
 * Factors for the start times and durations of the planned faults, and for the operator's pauses. At the normal pace, a
 * fault begins about every 40 s, and half of them last long enough for a node to be marked as down.
 */
const PACES = {
  normal: { faultSpacing: 11, faultLength: 7, pause: 1 },
  fast: { faultSpacing: 4, faultLength: 2, pause: 0.05 },
} as const;
const REPORT_MS = 60_000;

export type OperationsOptions = Readonly<{
  /** Name of the local cluster. */
  cluster: string;
  seed: number;
  /** The time during which operations and faults begin. */
  durationMs: number;
  pace: keyof typeof PACES;
  /** The directory for the journal, the daemons' logs, and the cluster's last state if something is left over. */
  output: string;
  signal: AbortSignal;
  tell: (line: string) => void;
}>;
export type OperationsResult = Readonly<{
  /** Undefined if the run was cancelled or could not be set up. */
  record: RunRecord | undefined;
  found: readonly string[];
}>;

/** Performs a complete run on a new cluster, and then removes the cluster. */
export async function runOperations(options: OperationsOptions): Promise<OperationsResult> {
  const { output, signal } = options;
  const logs = `${output}/logs`;
  rmSync(logs, { recursive: true, force: true });
  mkdirSync(output, { recursive: true });
  const journal = new Journal(`${output}/journal.jsonl`, options.tell);
  const directory = mkdtempSync(`${tmpdir()}/shoal-operator-`);
  const hosts = new OperatedHosts(options.cluster, logs);
  let record: RunRecord | undefined;
  await journal.guard('the run broke', signal, async () => {
    try {
      await hosts.up();
      const admin = new Admin(hosts, journal, directory, signal);
      const [nemesis, workload] = [new Nemesis(hosts, journal), new Workload(hosts, journal)];
      record = await runOn(
        { admin, hosts, journal, nemesis, workload, directory, drainedUntilMs: new Map(), signal },
        options,
      );
    } finally {
      for (const host of hosts.hosts) hosts.collectLog(host);
    }
    record = {
      ...record,
      etcd: { ...record.etcd, nodeDowns: nodeDownsIn(hosts.collectedLines()) },
    };
    writeFileSync(`${output}/etcd.json`, JSON.stringify(record.etcd));
  });
  await journal.guard('removing the cluster', signal, () => hosts.down());
  rmSync(directory, { recursive: true, force: true });
  const found = [
    ...journal.problems,
    ...(record ? violationsOf(record) : ['the run did not finish']),
  ];
  return { record, found };
}

async function runOn(context: Context, options: OperationsOptions): Promise<RunRecord> {
  const { admin, hosts, journal, nemesis, workload, signal } = context;
  const stack = new StackOperations(context);
  await setUp(context, stack);
  const operator = new Operator(context);
  const watcher = new Watcher(hosts, admin, journal);
  let isDone = false;
  const isOver = () => isDone || signal.aborted;
  const background = Promise.all([
    journal.guard('the clients', signal, () => workload.run(isOver)),
    journal.guard('the watcher', signal, () => watcher.run(isOver)),
    ...hosts.hosts.map((host) =>
      journal.guard(host, signal, () => serveReboots(context, host, isOver)),
    ),
  ]);
  const report = setInterval(() => {
    const { length } = workload.acknowledged;
    journal.progress(
      `${operator.records.length} operations, ${length} writes, ${journal.problems.length} problems; in progress: ${[...operator.active].join(', ') || 'nothing'}`,
    );
  }, REPORT_MS);
  try {
    await operate(context, options, operator, stack);
    await journal.guard('the last release', signal, () => stack.repair());
    await journal.guard('something is left over', signal, () => awaitRest(context, options.output));
  } finally {
    isDone = true;
    clearInterval(report);
  }
  const endMs = Date.now();
  await background;
  signal.throwIfAborted();
  for (const volume of VOLUMES)
    if (!watcher.servedVolumes.has(volume)) journal.problem(`no server was ever seen on ${volume}`);
  const { samples, stalls } = watcher;
  const { acknowledged, failed: failedWrites, quorumTimesMs } = workload;
  return {
    durationMs: options.durationMs,
    operations: operator.records,
    acknowledged,
    failedWrites,
    finalReads: await readBack(context),
    etcd: { samples, stalls, quorumTimesMs, endMs, faults: nemesis.injected, nodeDowns: [] },
  };
}

async function setUp(context: Context, stack: StackOperations): Promise<void> {
  const { admin, hosts, journal, directory, signal } = context;
  journal.progress(`cluster ${hosts.name} is up, deploying the stack`);
  await admin.docker(`swarm update --dispatcher-heartbeat ${HEARTBEAT_MS}ms`);
  await promisify(execFile)('bash', [`${import.meta.dirname}/images.sh`, directory], { signal });
  const host = await admin.manager();
  for (const [name, image] of Object.entries(IMAGES))
    await admin.docker(`import ${name}.tar ${image}`, host);
  await admin.docker(`save -o images.tar ${Object.values(IMAGES).join(' ')}`, host);
  await configureBackups(context);
  await stack.deploy(FIRST_FILE, '--prune');
}

/** Runs the operator and the faults, and returns when the last operation has finished. */
async function operate(
  context: Context,
  { seed, durationMs, pace }: OperationsOptions,
  operator: Operator,
  stack: StackOperations,
): Promise<void> {
  const { admin, hosts, journal, nemesis, signal } = context;
  const { faultSpacing, faultLength, pause } = PACES[pace];
  const random = new SeededRandom(seed);
  const endMs = Date.now() + durationMs;
  const faults = planFaults(random.fork(), hosts.hosts.length, durationMs / faultSpacing).map(
    (fault) =>
      journal.guard(`injecting ${fault.kind}`, signal, async () => {
        await admin.pause(fault.atMs * faultSpacing);
        await nemesis.inject({ ...fault, forMs: fault.forMs * faultLength }, signal);
      }),
  );
  const lanes = [
    stack.lane(),
    membershipLane(context),
    maintenanceLane(context),
    dataLane(context),
  ].map((lane) =>
    journal.guard('the operator', signal, () =>
      operator.runLane({ ...lane, pauseMs: lane.pauseMs * pause }, random.fork(), endMs),
    ),
  );
  await Promise.all(faults);
  if (!signal.aborted) journal.progress('the faults have ended');
  await Promise.all(lanes);
  signal.throwIfAborted();
}

/** Restarts a host whenever it runs `systemctl reboot`. */
async function serveReboots(context: Context, host: string, isOver: () => boolean): Promise<void> {
  const { admin, hosts, journal, nemesis, signal } = context;
  for (; !isOver(); await admin.pause(500)) {
    if (!hosts.wantsReboot(host)) continue;
    await journal.guard(`rebooting ${host}`, signal, () =>
      nemesis.withoutFaults(host, signal, async () => {
        // A power loss may have restarted the host in the meantime.
        if (!hosts.wantsReboot(host)) return;
        journal.progress(`${host} reboots`);
        await hosts.reboot(host);
      }),
    );
  }
}

/** Waits until nothing is in progress or left over. Saves the cluster's state if that does not happen. */
async function awaitRest({ admin, hosts }: Context, output: string): Promise<void> {
  let state: ClusterState | undefined;
  try {
    await admin.patiently('the cluster to come to rest', async () => {
      state = await readState(admin, hosts.hosts);
      const leftovers = leftoversOf(state, { nodes: hosts.hosts.length, managers: MANAGERS });
      if (leftovers.length > 0) throw new Error(leftovers.join('; '));
    });
  } catch (error) {
    writeFileSync(`${output}/state.json`, JSON.stringify(state ?? {}, undefined, 2));
    throw error;
  }
}

/** Reads the rows and the uploads through every host, and the keys from every member of etcd. */
async function readBack({
  admin,
  hosts,
  journal,
  workload,
  signal,
}: Context): Promise<RunRecord['finalReads']> {
  const reads: RunRecord['finalReads'][number][] = [];
  for (const store of STORES) {
    const expected = store === 'keys' ? SLOTS.length : hosts.hosts.length;
    const missing = new Set(hosts.hosts);
    const readMissing = async () => {
      let lastError: unknown;
      for (const source of missing) {
        try {
          reads.push({
            store,
            source,
            contents: await workload.read(store, hosts.host(source).address),
          });
          missing.delete(source);
        } catch (error) {
          lastError = error;
        }
      }
      if (hosts.hosts.length - missing.size < expected) throw lastError;
    };
    await journal.guard('the final read', signal, () =>
      admin.patiently(`the ${store}`, readMissing, 120_000),
    );
  }
  return reads;
}

function nodeDownsIn(lines: readonly string[]): Observations['nodeDowns'] {
  return lines.flatMap((line) => {
    const [, time = '', host] =
      /(\d{4}-\d\d-\d\dT[\d:.]+Z).*heartbeat failure for node (h\d)/.exec(line) ?? [];
    return host === undefined ? [] : { host, atMs: Date.parse(time) };
  });
}
