import { serviceAutoscale } from '../autoscale/autoscale.ts';
import { one } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { put, warn } from '../output/io/output.ts';

export const autoscale = command({
  name: 'autoscale',
  about: 'Scale a service by its load, or show its settings',
  takes: 'SERVICE',
  flags: {
    min: { value: 'N', about: 'Fewest replicas (default: 1)' },
    max: { value: 'N', about: 'Most replicas; needed' },
    mode: { value: 'MODE', about: 'active (default), recommend (decide only) or off' },
    cpu: { value: 'TARGET', about: 'CPU of a task: 70% of its reservation, or 0.5 cores' },
    memory: { value: 'TARGET', about: 'Memory of a task: 80% of its reservation, or 512MiB' },
    network: { value: 'RATE', many: true, about: 'Traffic of a task, both ways, as 10MiB/s' },
    pids: { value: 'N', about: 'Processes and threads of a task' },
    requests: { value: 'RATE', about: 'Requests to a task, as 200/s' },
    connections: { value: 'RATE', about: 'New connections to a task, as 50/s' },
    'redis-list': {
      value: 'SETTINGS',
      many: true,
      about: 'Length of a Redis list: address=redis:6379,key=jobs,per-replica=5',
    },
    'redis-stream': {
      value: 'SETTINGS',
      many: true,
      about: 'Redis stream: address=redis:6379,stream=jobs,group=workers,per-replica=5',
    },
    nats: {
      value: 'SETTINGS',
      many: true,
      about: 'NATS consumer: url=nats://nats:4222,stream=jobs,consumer=workers,per-replica=5',
    },
    prometheus: {
      value: 'SETTINGS',
      many: true,
      about: 'Prometheus query: url=http://prometheus:9090,query=jobs,per-replica=5',
    },
    http: {
      value: 'SETTINGS',
      many: true,
      about: 'Number in a JSON page: url=http://app/stats,path=queue.depth,per-replica=5',
    },
    tolerance: { value: 'SHARE', about: 'No change so near the target (default: 10%)' },
    warmup: { value: 'TIME', about: 'Ignore the CPU of a new task for so long (default: 5s)' },
    'up-stabilize': { value: 'TIME', about: 'Wait so long before scaling up (default: 0s)' },
    'up-policies': { value: 'LIST', about: 'Most tasks to add in a time, as 4/15s,100%/15s' },
    'up-select': { value: 'WORD', about: 'Of several policies max (default) or min; or disabled' },
    'down-stabilize': {
      value: 'TIME',
      about: 'Wait so long before scaling down (default: 1m30s)',
    },
    'down-policies': { value: 'LIST', about: 'Most tasks to remove in a time, as 100%/15s' },
    'down-select': { value: 'WORD', about: 'As --up-select' },
    'fast-window': { value: 'TIME', about: 'Short window that only scales up (default: 2s)' },
    'fast-threshold': { value: 'SHARE', about: 'Load that opens the short window (default: 120%)' },
    'cooldown-to-zero': {
      value: 'TIME',
      about: 'Wait so long after the last load before scaling to 0 (default: 5m)',
    },
    set: { value: 'KEY=VALUE', many: true, about: 'Change any setting, as up.stabilize=30s' },
    unset: {
      value: 'KEY',
      many: true,
      about: "Drop a setting; '*' drops all: the service's labels hold again",
    },
    file: { value: 'FILE', about: 'Replace all settings by those of an x-autoscale file' },
    off: { about: 'Stop scaling this service' },
    replay: { about: 'Show past decisions beside those that the settings give now' },
  },
  examples: [
    'shoal service autoscale web --max 20 --cpu 70%',
    'shoal service autoscale worker --min 0 --max 9 --redis-list address=redis:6379,key=jobs,per-replica=5',
    "shoal service autoscale web --unset '*'",
  ],
  async run({ engine, flags, rest }) {
    const name = one(rest, 'a service');
    put(flags, await serviceAutoscale(engine, name, flags, warn));
  },
});
