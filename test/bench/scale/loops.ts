// Measures each of the leader's loops and each part of a status request, in clusters of several sizes.
import { parseArgs } from 'node:util';
import { readProblems } from '../../../manager/api/control/reads/problems.ts';
import { listOperations } from '../../../manager/operations/progress/list-operations.ts';
import { serverLossOf } from '../../../manager/problems/server-loss.ts';
import { imbalancesOf } from '../../../manager/scheduling/rebalancer/requests.ts';
import { superviseLeadership } from '../../../manager/server/leader/leadership.ts';
import { leaderLoops } from '../../../manager/server/leader/loops.ts';
import { Store } from '../../../manager/store/store.ts';
import { createAction } from '../../../manager/store/tables.ts';
import { StoreWriter, writeInBatches } from '../../../manager/store/writer.ts';
import { SOCKET_CALLER } from '../../../shared/access/caller.ts';
import { sleep } from '../../../shared/clock.ts';
import { ListRequest } from '../../../shared/gen/shoal/v1/control.ts';
import { systemRandom as random } from '../../../shared/io/system.ts';
import { type Log, silentLog } from '../../../shared/log.ts';
import { InMemoryConsensus } from '../../support/store.ts';
import { leaderPorts, memoryDns } from './leader.ts';
import { median } from './measure.ts';
import { startProfile } from './profiled.ts';
import { clusterActions, nodeAt, startTasks, TASKS_PER_NODE } from './stacks.ts';
import { COLLECTOR, type Cost, TOTAL, TurnMeter } from './turn-meter.ts';

const { values: flags } = parseArgs({
  options: {
    nodes: { type: 'string', default: '1000,5000' },
    runs: { type: 'string', default: '3' },
    idle: { type: 'string', default: '780' },
    routes: { type: 'boolean', default: false },
  },
});
/** A step waits this long for the loops' reactions, some of which are delayed. */
const SETTLE_MS = 20_000;
const PROXY_REPORT_MS = 5_000;
/** Smaller costs are mostly noise, so they get no ratio. */
const MIN_RATIO_MS = 5;
/** A loop that stays below this cost in a step is omitted. */
const MIN_SHOWN_MS = 0.5;

const clock = new TurnMeter();
/** A loop that fails would look cheap, so an error ends the benchmark. */
const log: Log = {
  ...silentLog,
  with: () => log,
  error(message, fields) {
    console.error(message, fields);
    process.exit(1);
  },
};

/** Returns the costs by step, and then by loop or request. */
async function measureCluster(nodeCount: number): Promise<Map<string, Map<string, Cost>>> {
  const store = new Store();
  const onCommit = store.onCommit.bind(store);
  store.onCommit = (listener) => onCommit(clock.owned(listener));
  const consensus = new InMemoryConsensus(store);
  const writer = new StoreWriter({ consensus, store, clock, random });
  const ports = {
    ...leaderPorts({ store, writer, consensus, clock, random, log }),
    ...memoryDns(clock),
  };
  const loops = leaderLoops(ports).map(({ name, run }) => ({ name, run: clock.owned(run, name) }));
  const stop = new AbortController();
  const steps = new Map<string, Map<string, Cost>>();
  async function step(title: string, runs: number, work: () => Promise<void>): Promise<void> {
    globalThis.gc?.();
    const endProfile = await startProfile(`${title} ${nodeCount}`);
    const results: Map<string, Cost>[] = [];
    for (let run = 0; run < runs; run++) results.push(await clock.measure(work));
    await endProfile();
    steps.set(title, summaryOf(results));
  }
  function reportProxies(): void {
    const samples = { samples: [], knocks: [], proxy: { windowMs: PROXY_REPORT_MS, routes: [] } };
    const nodes = Array.from(store.all('node'), ({ id }) => ({ nodeId: id, ageMs: 0, samples }));
    ports.traffic.report({ nodes });
    if (!stop.signal.aborted) clock.after(PROXY_REPORT_MS, reportProxies);
  }

  await writeInBatches(writer, clusterActions(nodeCount, flags.routes));
  const running = startTasks(store, writer, clock);
  const leading = superviseLeadership(consensus, loops, clock, log, stop.signal);
  if (flags.routes) reportProxies();
  await clock.runUntil(() => running() >= nodeCount * TASKS_PER_NODE);
  await clock.runFor(SETTLE_MS);
  consensus.entries.length = 0;

  const runs = Number(flags.runs);
  await step('a new leader', runs, () => {
    consensus.setStatus({ term: consensus.status().term + 1 });
    return clock.runFor(SETTLE_MS);
  });
  await step(`${flags.idle} s idle`, 1, () => clock.runFor(1000 * Number(flags.idle)));
  let joined = 0;
  await step('a node joins', runs, async () => {
    await writer.write([createAction('node', nodeAt(nodeCount + joined++))]);
    await clock.runFor(SETTLE_MS);
  });
  // The empty nodes make the request search for imbalances.
  const answers = new Map<string, string>();
  await step('a status request', runs, async () => {
    for (const [name, request] of Object.entries(statusRequests(ports, consensus))) {
      answers.delete(name);
      clock.after(
        0,
        clock.owned(async () => answers.set(name, await request()), `status: ${name}`),
      );
      await clock.runUntil(() => answers.has(name));
    }
  });
  console.log(
    `${nodeCount} nodes, ${running()} tasks, ${loops.length} loops, ${store.cluster()?.dns?.names.length ?? 0} DNS names`,
  );
  for (const [name, answer] of answers) console.log(`  ${name}: ${answer}`);
  stop.abort();
  await leading;
  return steps;
}

/** Returns the calls that `shoal status` causes on the leader. Each one describes its answer. */
function statusRequests(
  ports: ReturnType<typeof leaderPorts>,
  consensus: InMemoryConsensus,
): Record<string, () => Promise<string>> {
  const { store, account, control } = ports;
  const list = (kind: string) => async () => {
    let bytes = 0;
    const request = ListRequest.fromPartial({ kind, withStatus: true });
    for (const chunk of await control.listChunks(request)) {
      bytes += chunk.length;
      await sleep(clock, 0);
    }
    return `${bytes} bytes`;
  };
  return {
    problems: async () => {
      const { problems } = await readProblems({ store, consensus, clock }, SOCKET_CALLER);
      const byKind = Map.groupBy(problems, ({ kind }) => kind);
      return Array.from(byKind, ([kind, { length }]) => `${length} ${kind}`).join(', ') || 'none';
    },
    nodes: list('node'),
    services: list('service'),
    cluster: async () => `${JSON.stringify(await control.getCluster()).length} characters`,
    operations: async () => `${listOperations(store, SOCKET_CALLER).length}`,
    imbalances: async () => `${(await imbalancesOf(ports, SOCKET_CALLER, false)).length}`,
    'server loss': async () => {
      const source = { store, clock, mirror: account.mirror, getFromNode: ports.getFromNode };
      const stacks = await serverLossOf(source, SOCKET_CALLER, {
        stack: '',
        includesUnknown: true,
      });
      if (stacks.some(({ servers }) => servers.length !== 1))
        throw new Error('a database was missed');
      const graded = stacks.filter(({ memory }) => memory !== 'unknown');
      return `${graded.length} of ${stacks.length} stacks graded`;
    },
  };
}

/** Returns the median CPU time and the longest turn of several runs. */
function summaryOf(runs: readonly Map<string, Cost>[]): Map<string, Cost> {
  const owners = new Set(runs.flatMap((run) => [...run.keys()]));
  return new Map(
    Array.from(owners, (owner) => {
      const costs = runs.map((run) => run.get(owner) ?? { cpuMs: 0, turnMs: 0 });
      const turnMs = Math.max(...costs.map((cost) => cost.turnMs));
      return [owner, { cpuMs: median(costs.map((cost) => cost.cpuMs)), turnMs }];
    }),
  );
}

function printStep(title: string, bySize: readonly (Map<string, Cost> | undefined)[]): void {
  const row = (name: string, cells: readonly string[]) =>
    console.log(name.padEnd(24) + cells.map((cell) => cell.padStart(11)).join(''));
  console.log();
  row(title, [...counts.flatMap((count) => [`cpu ${count}`, 'turn']), 'ratio']);
  const owners = [...(bySize.at(-1) ?? [])]
    .filter(([owner, { cpuMs }]) => cpuMs >= MIN_SHOWN_MS && owner !== TOTAL && owner !== COLLECTOR)
    .sort(([, a], [, b]) => b.cpuMs - a.cpuMs)
    .map(([owner]) => owner);
  for (const owner of [...owners, TOTAL, COLLECTOR]) {
    const costs = bySize.map((step) => step?.get(owner) ?? { cpuMs: 0, turnMs: 0 });
    const [firstMs = 0, lastMs = 0] = [costs[0]?.cpuMs, costs.at(-1)?.cpuMs];
    row(`  ${owner}`, [
      ...costs.flatMap(({ cpuMs, turnMs }) => [cpuMs.toFixed(1), turnMs.toFixed(1)]),
      lastMs < MIN_RATIO_MS ? '' : (lastMs / firstMs).toFixed(1),
    ]);
  }
}

const counts = flags.nodes.split(',').map(Number);
clock.start();
const results: Map<string, Map<string, Cost>>[] = [];
for (const count of counts) results.push(await measureCluster(count));
for (const title of results[0]?.keys() ?? [])
  printStep(
    title,
    results.map((steps) => steps.get(title)),
  );
process.exit(0);
