import { serviceAutoscale } from '../autoscale/autoscale.ts';
import { SOURCE_FLAGS } from '../autoscale/autoscale-flags.ts';
import { oneArgument } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { inform, printOutput, warn } from '../output/io/output.ts';
import { explainPlacement } from '../service/placement.ts';

export const autoscale = command({
  name: 'autoscale',
  about: 'Show or configure autoscaling for a service',
  takes: 'SERVICE',
  flags: {
    min: { value: 'N', about: 'Minimum number of replicas (default: 1)' },
    max: { value: 'N', about: 'Maximum number of replicas (required to enable autoscaling)' },
    mode: {
      value: 'MODE',
      about:
        'Autoscaling mode: active (default), recommend (record decisions without applying them) or off',
    },
    cpu: {
      value: 'TARGET',
      about:
        'Target CPU usage per task, as a percentage of its reservation (70%) or in cores (0.5)',
    },
    memory: {
      value: 'TARGET',
      about:
        'Target memory usage per task, as a percentage of its reservation (80%) or as a size (512MiB)',
    },
    network: {
      value: 'RATE',
      many: true,
      about: 'Target network traffic per task, sent plus received, for example 10MiB/s',
    },
    pids: { value: 'N', about: 'Target number of processes and threads per task' },
    requests: { value: 'RATE', about: 'Target request rate per task, for example 200/s' },
    connections: {
      value: 'RATE',
      about: 'Target rate of new connections per task, for example 50/s',
    },
    concurrency: {
      value: 'N',
      about: 'Target number of requests in progress per task (requires an HTTP route)',
    },
    latency: {
      value: 'DURATION',
      about: 'Target response time, for example 200ms (requires an HTTP route)',
    },
    'latency-percentile': {
      value: 'PERCENTILE',
      about: 'Percentile of the response time that --latency applies to (default: p95)',
    },
    ...SOURCE_FLAGS,
    tolerance: {
      value: 'PERCENT',
      about: 'Do not scale while the load is within this percentage of the target (default: 10%)',
    },
    warmup: {
      value: 'DURATION',
      about: 'How long to ignore the CPU usage of a new task (default: 5s)',
    },
    'up-stabilize': {
      value: 'DURATION',
      about:
        'Stabilization window: how long the load must require more replicas before the service scales up (default: 0s)',
    },
    'up-policies': {
      value: 'LIST',
      about: 'Maximum number or percentage of tasks to add per period, for example 4/15s,100%/15s',
    },
    'up-select': {
      value: 'max|min|disabled',
      about:
        'Which entry of --up-policies applies: max (default) selects the entry that allows the largest change, and min the smallest. The value disabled prevents scaling up',
    },
    'down-stabilize': {
      value: 'DURATION',
      about:
        'Stabilization window: how long the load must allow fewer replicas before the service scales down (default: 1m30s)',
    },
    'down-policies': {
      value: 'LIST',
      about: 'Maximum number or percentage of tasks to remove per period, for example 100%/15s',
    },
    'down-select': {
      value: 'max|min|disabled',
      about:
        'Which entry of --down-policies applies: max (default) selects the entry that allows the largest change, and min the smallest. The value disabled prevents scaling down',
    },
    'fast-window': {
      value: 'DURATION',
      about:
        'Period over which the load is averaged to detect sudden spikes. This short average can trigger a scale-up, but never a scale-down (default: 2s)',
    },
    'fast-threshold': {
      value: 'PERCENT',
      about:
        'Scale up as soon as the average load over --fast-window reaches this percentage of the target (default: 120%)',
    },
    forecast: {
      value: 'true|false',
      about:
        "Forecast the service's load from its history, and add replicas before the load rises (default: true)",
    },
    'cooldown-to-zero': {
      value: 'DURATION',
      about: 'How long the service must be idle before it is scaled to zero (default: 5m)',
    },
    set: {
      value: 'KEY=VALUE',
      many: true,
      about: 'Set any autoscaling setting, for example up.stabilize=30s',
    },
    unset: {
      value: 'KEY',
      many: true,
      about:
        "Remove a setting. '*' removes all settings, so that the service's autoscale.* labels apply again",
    },
    file: {
      value: 'FILE',
      about: 'Replace all settings with those in a YAML file in x-autoscale format',
    },
    off: { about: 'Disable autoscaling for the service' },
    replay: {
      about:
        'Recompute the recorded scaling decisions from their inputs, and report any that differ',
    },
  },
  examples: [
    'shoal service autoscale web --max 20 --cpu 70%',
    'shoal service autoscale web --min 0 --max 20 --latency 200ms',
    'shoal service autoscale worker --min 0 --max 9 --redis-list address=redis:6379,key=jobs,per-replica=5',
    "shoal service autoscale web --unset '*'",
  ],
  async run({ engine, flags, rest }) {
    const name = oneArgument(rest, 'a service');
    printOutput(flags, await serviceAutoscale(engine, name, flags, warn));
    if (flags.max === undefined && flags.set === undefined && flags.file === undefined) return;
    const { OneCopy } = await explainPlacement(engine, name);
    if (OneCopy !== undefined) inform(OneCopy);
  },
});
