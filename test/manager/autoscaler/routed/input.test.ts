import test from 'ava';
import { routedInput } from '../../../../manager/autoscaler/routed/input.ts';
import { TrafficTable } from '../../../../manager/integrations/traffic/table.ts';
import { RouteSample } from '../../../../shared/gen/shoal/v1/ingress.ts';
import { LATENCY_BOUNDS_MS } from '../../../../shared/model/http/latency.ts';

const after = (ms: number, count: number) => {
  const bucket = LATENCY_BOUNDS_MS.findIndex((boundMs) => ms <= boundMs);
  return LATENCY_BOUNDS_MS.map((_, index) => (index === bucket ? count : 0));
};
const together = (...parts: number[][]) =>
  LATENCY_BOUNDS_MS.map((_, index) => parts.reduce((sum, part) => sum + (part[index] ?? 0), 0));
const SERVED = { requests: 10, latencyCounts: after(20, 10) };
const MANY_CLIENTS = [2, 2, 2, 2, 2];
const EARLY = { waitCounts: after(2_000, 10), clientCounts: MANY_CLIENTS };

/** Returns the input after a minute with the same sample in each second. */
function inputOf(fields: Partial<RouteSample>, targetMs = 200) {
  const table = new TrafficTable(() => true);
  const routes = [RouteSample.fromPartial({ serviceId: 'web', ...fields })];
  for (let second = 1; second <= 70; second++)
    table.add('n', { windowMs: 1000, routes }, second * 1000);
  const traffic = {
    recent: (id: string, ms: number) => table.recent(id, ms, {}, 70_000),
    queue: (id: string) => table.queue(id, {}, 70_000),
  };
  const input = routedInput(
    traffic,
    'web',
    { fastMs: 2_000, stableMs: 15_000 },
    { targetMs, percentile: 0.95 },
  );
  if (input.kind !== 'routed') throw new Error('the input is not from the proxies');
  return { ...input.windows?.stable, isOneClient: input.isOneClient };
}

for (const [title, fields, expected, targetMs] of [
  ['fast responses are no misses', SERVED, { rate: 10, answered: 10, missed: 0 }],
  [
    'a visitor who leaves before the target time is neither a miss nor demand',
    { ...SERVED, abandoned: { waitCounts: after(190, 10), clientCounts: MANY_CLIENTS } },
    { rate: 10, missed: 0, abandoned: 0, isOneClient: undefined },
  ],
  [
    'without a queue, a visitor who leaves before a long target time is no miss',
    { ...SERVED, abandoned: EARLY },
    { rate: 10, missed: 0 },
    2_500,
  ],
  [
    'a visitor who leaves a queue before a long target time is a miss',
    { ...SERVED, abandoned: EARLY, queue: { waiting: 5, rejected: 0, isSaturated: true } },
    { rate: 20, missed: 0.5 },
    2_500,
  ],
  [
    'a visitor who leaves after the target time is a miss and demand',
    { ...SERVED, abandoned: { waitCounts: after(2_000, 10), clientCounts: MANY_CLIENTS } },
    { rate: 20, answered: 10, missed: 0.5, abandoned: 0.5, isOneClient: undefined },
  ],
  [
    'abandoned requests of one client are marked, even if it leaves early',
    { ...SERVED, abandoned: { waitCounts: after(50, 10), clientCounts: [1, 9] } },
    { isOneClient: true },
  ],
  [
    'open WebSockets do not make the tasks busy',
    { requests: 10, latencyCounts: after(1, 10), concurrent: 500 },
    { concurrent: 500, busy: 0.0055 },
  ],
  [
    'long polls beside quick pages do not make the tasks busy',
    { requests: 12, latencyCounts: together(after(1, 10), after(30_000, 2)) },
    { quickBusy: 0.005 },
  ],
  [
    'slow requests count if they delay others',
    { requests: 13, latencyCounts: together(after(1, 10), after(900, 1), after(3_000, 2)) },
    { quickBusy: undefined },
  ],
  [
    'slow pages count beside static files',
    { requests: 12, staticFiles: 10, latencyCounts: together(after(1, 10), after(3_000, 2)) },
    { quickBusy: undefined },
  ],
  ['a fast 503 is a miss', { ...SERVED, errors: 4, rejected: 4 }, { answered: 6, missed: 0.4 }],
  ["a task's 429 is a miss", { ...SERVED, rejected: 4 }, { answered: 6, missed: 0.4 }],
  ['a fast 500 is an answer that failed', { ...SERVED, errors: 4 }, { failed: 0.4, missed: 0 }],
  ['a timeout is a miss', { ...SERVED, requests: 20, errors: 10 }, { answered: 10, lost: 0.5 }],
  [
    "the queue's 503 is a miss, but no failure of a task",
    { ...SERVED, arrived: 50, requests: 40, errors: 30, queue: { rejected: 30, waiting: 5 } },
    { arrivals: 50, answered: 10, failed: 0, rejected: 0, lost: 0.75 },
  ],
] as const) {
  test(`routedInput(): ${title}`, (t) => {
    t.like(inputOf(fields as Partial<RouteSample>, targetMs), expected);
  });
}
