import { CRON_SCHEDULE_LABEL } from '../../shared/labels/names.ts';
import { serviceExplain } from '../autoscale/autoscale.ts';
import { BUILD_FLAGS, buildFor, buildOptions } from '../build/build.ts';
import { one, some, UsageError } from '../command-line/arguments.ts';
import { command, type Flags, type Group, STALE } from '../command-line/command.ts';
import type { Engine } from '../engine/io/engine.ts';
import type { NodeJson, ServiceJson, TaskJson } from '../engine/types.ts';
import { envFile } from '../files/io/input-file.ts';
import { yamlFile } from '../files/io/yaml-file.ts';
import { cronText, forced, hasSchedule } from '../jobs/cron.ts';
import { printLine, put, show, warn } from '../output/io/output.ts';
import { serviceRows, taskRows } from '../output/rows.ts';
import { converge } from '../service/io/converge.ts';
import { plansOfDocker } from '../service/io/docker-plan.ts';
import { moved } from '../service/io/drained.ts';
import { serviceLogs } from '../service/io/service-logs.ts';
import { explainPlacement, placementText, plansOutput } from '../service/placement.ts';
import { dockerArguments, planOfSpec } from '../service/plan.ts';
import {
  imageRepository,
  scaledMode,
  scalePair,
  serviceSpec,
  withImage,
} from '../service/service-spec.ts';
import { autoscale } from './service-autoscale.ts';

export const DETACH = {
  detach: { short: 'd', about: 'Return at once, without waiting for the tasks' },
} as const satisfies Flags;

const create = command({
  name: 'create',
  about: 'Create a service',
  takes: 'IMAGE [-- COMMAND...]',
  flags: {
    name: { value: 'NAME', about: 'Name of the service (default: a random one)' },
    replicas: { value: 'N', about: 'Number of tasks, or of completions of a job (default: 1)' },
    mode: {
      value: 'MODE',
      about: 'replicated (default), global, replicated-job or global-job',
    },
    'max-concurrent': {
      value: 'N',
      about: 'Tasks of a replicated job that run at once (default: all)',
    },
    network: { value: 'NETWORK', many: true, about: 'Attach the tasks to a network' },
    publish: {
      short: 'p',
      value: 'PORT',
      many: true,
      about: 'Publish a port on all nodes: 8080:80, 53:53/udp, or 80 for a free port',
    },
    env: { short: 'e', value: 'KEY=VALUE', many: true, about: 'Set an environment variable' },
    'env-file': { value: 'FILE', many: true, about: 'Read environment variables from a file' },
    label: { short: 'l', value: 'KEY=VALUE', many: true, about: 'Set a label of the service' },
    constraint: {
      value: 'EXPRESSION',
      many: true,
      about: 'Use only nodes that match, as node.role==worker',
    },
    'limit-memory': { value: 'SIZE', about: 'Most memory of a task, as 64m' },
    'limit-cpu': { value: 'CPUS', about: 'Most CPU time of a task, as 0.5' },
    ...DETACH,
  },
  examples: [
    'shoal service create --name web --replicas 3 --publish 8080:80 nginx',
    'shoal service create --name tick busybox -- sh -c "date; sleep 60"',
  ],
  async run({ engine, flags, rest }) {
    const [image, ...command] = rest;
    if (image === undefined) throw new UsageError('service create needs an image');
    const fromFiles: string[] = [];
    for (const file of flags['env-file'] ?? []) {
      fromFiles.push(...(await envFile(file)));
    }
    const body = serviceSpec(image, command, {
      name: flags.name,
      replicas: flags.replicas,
      mode: flags.mode,
      maxConcurrent: flags['max-concurrent'],
      network: flags.network ?? [],
      publish: flags.publish ?? [],
      env: [...fromFiles, ...(flags.env ?? [])],
      label: flags.label ?? [],
      constraint: flags.constraint ?? [],
      limitMemory: flags['limit-memory'],
      limitCpu: flags['limit-cpu'],
    });
    const { ID, Warnings } = await engine.post<{ ID: string; Warnings: string[] | null }>(
      '/services/create',
      body,
    );
    printLine(ID);
    Warnings?.forEach(warn);
    // A scheduled job does not start tasks yet, so there is nothing to wait for.
    const hasToRun = !(flags.label ?? []).some((label) =>
      label.startsWith(`${CRON_SCHEDULE_LABEL}=`),
    );
    if (!flags.detach && hasToRun) await converge(engine, ID);
  },
});

const ls = command({
  name: 'ls',
  about: 'List the services',
  flags: STALE,
  examples: ['shoal service ls', 'shoal service ls --format json'],
  async run({ engine, flags }) {
    const services = await engine.get<ServiceJson[]>('/services?status=true');
    show(
      flags,
      flags.format === 'json'
        ? services.map((service) => ({ ...service, Name: service.Spec.Name }))
        : services,
      serviceRows(services),
    );
  },
});

const ps = command({
  name: 'ps',
  about: 'List the tasks of a service',
  takes: 'SERVICE',
  flags: STALE,
  examples: ['shoal service ps web'],
  async run({ engine, flags, rest }) {
    const name = one(rest, 'a service');
    const service = await engine.get<ServiceJson>(`/services/${encodeURIComponent(name)}`);
    const [tasks, nodes] = await Promise.all([
      engine.get<TaskJson[]>('/tasks', { service: [service.ID] }),
      engine.get<NodeJson[]>('/nodes'),
    ]);
    show(flags, tasks, taskRows(tasks, nodes, [service], Date.now()));
  },
});

const scale = command({
  name: 'scale',
  about: 'Change the number of tasks of services',
  takes: 'SERVICE=REPLICAS...',
  flags: DETACH,
  examples: ['shoal service scale web=5', 'shoal service scale web=5 worker=20'],
  async run({ engine, flags, rest }) {
    for (const { service: name, replicas } of some(rest, 'SERVICE=REPLICAS').map(scalePair)) {
      const service = await engine.getForUpdate<ServiceJson>(
        `/services/${encodeURIComponent(name)}`,
      );
      const spec = { ...service.Spec, Mode: scaledMode(name, service.Spec.Mode, replicas) };
      const path = `/services/${service.ID}/update?version=${service.Version.Index}`;
      const { Warnings } = await engine.post<{ Warnings: string[] | null }>(path, spec);
      Warnings?.forEach(warn);
      printLine(`${name} scaled to ${replicas}`);
      if (!flags.detach) await converge(engine, service.ID);
    }
  },
});

const update = command({
  name: 'update',
  about: 'Give a service a new image, task by task',
  takes: 'SERVICE',
  flags: {
    image: { value: 'IMAGE', about: 'Use this image' },
    build: { value: 'FOLDER', about: 'Build this folder on this host, and use the result' },
    ...BUILD_FLAGS,
    ...DETACH,
  },
  examples: ['shoal service update web --build .', 'shoal service update web --image web:2'],
  async run({ engine, flags, rest }) {
    const name = one(rest, 'a service');
    if ((flags.image === undefined) === (flags.build === undefined)) {
      throw new UsageError('service update needs --image or --build');
    }
    const path = `/services/${encodeURIComponent(name)}`;
    const { ID, Spec } = await engine.get<ServiceJson>(path);
    const image =
      flags.image ??
      (await buildFor(engine, imageRepository(Spec), buildOptions(flags.build ?? '', flags)));
    // Fetch the service again, because it may have changed during the build.
    const { Spec: current, Version } = await engine.getForUpdate<ServiceJson>(`/services/${ID}`);
    const { Warnings } = await engine.post<{ Warnings: string[] | null }>(
      `/services/${ID}/update?version=${Version.Index}`,
      withImage(current, image),
    );
    Warnings?.forEach(warn);
    printLine(`${name} updated to ${image}`);
    if (!flags.detach) await converge(engine, ID);
  },
});

const runNow = command({
  name: 'run-now',
  about: 'Run a job now, whatever its schedule says',
  takes: 'JOB',
  flags: DETACH,
  examples: ['shoal service run-now backup'],
  async run({ engine, flags, rest }) {
    const name = one(rest, 'a job');
    const { ID, Spec, Version } = await engine.getForUpdate<ServiceJson>(
      `/services/${encodeURIComponent(name)}`,
    );
    if ((Spec.Mode.ReplicatedJob ?? Spec.Mode.GlobalJob) === undefined) {
      throw new UsageError(`${name} is not a job: it runs all the time`);
    }
    await engine.post(`/services/${ID}/update?version=${Version.Index}`, forced(Spec));
    printLine(`${name} runs`);
    if (!flags.detach) await converge(engine, ID);
  },
});

/** Sends a rollout action, such as `pause`, for the service named in `rest`. Returns the service name. */
async function rollout(engine: Engine, rest: readonly string[], query: string): Promise<string> {
  const name = one(rest, 'a service');
  const { ID, Version } = await engine.get<ServiceJson>(`/services/${encodeURIComponent(name)}`);
  await engine.post(`/services/${ID}/rollout?version=${Version.Index}&action=${query}`, {});
  return name;
}

const pause = command({
  name: 'pause',
  about: 'Pause the update of a service: its other tasks stay as they are',
  takes: 'SERVICE',
  examples: ['shoal service pause web'],
  async run({ engine, rest }) {
    printLine(`the update of ${await rollout(engine, rest, 'pause')} is paused`);
  },
});

const resume = command({
  name: 'resume',
  about: 'Go on with an update that was paused, by hand or by a failure',
  takes: 'SERVICE',
  examples: ['shoal service resume web'],
  async run({ engine, rest }) {
    printLine(`the update of ${await rollout(engine, rest, 'resume')} goes on`);
  },
});

const promote = command({
  name: 'promote',
  about:
    'Update the other tasks, too, where the label shoal.update-canary made the first ones wait',
  takes: 'SERVICE',
  examples: ['shoal service promote web'],
  async run({ engine, rest }) {
    printLine(`the update of ${await rollout(engine, rest, 'promote')} goes on with all tasks`);
  },
});

const abort = command({
  name: 'abort',
  about: 'Give up the update of a service: its tasks become what they were before',
  takes: 'SERVICE',
  flags: DETACH,
  examples: ['shoal service abort web'],
  async run({ engine, flags, rest }) {
    const name = one(rest, 'a service');
    const { ID, Spec, Version, UpdateStatus } = await engine.get<ServiceJson>(
      `/services/${encodeURIComponent(name)}`,
    );
    if (!['updating', 'paused'].includes(UpdateStatus?.State ?? '')) {
      throw new UsageError(
        `${name} has no update under way: "docker service rollback ${name}" undoes the last one`,
      );
    }
    await engine.post(`/services/${ID}/update?version=${Version.Index}&rollback=previous`, Spec);
    printLine(`the update of ${name} is given up`);
    if (!flags.detach) await converge(engine, ID);
  },
});

const DEFAULT_BUDGET = 10;

const rebalance = command({
  name: 'rebalance',
  about: 'Move tasks of a service to nodes that have fewer of them, by the rules of its updates',
  takes: 'SERVICE',
  flags: {
    budget: { value: 'N', about: `Move at most N tasks (default: ${DEFAULT_BUDGET})` },
    ...DETACH,
  },
  examples: ['shoal service rebalance web', 'shoal service rebalance --budget 3 web'],
  async run({ engine, flags, rest }) {
    const name = one(rest, 'a service');
    const { budget = String(DEFAULT_BUDGET) } = flags;
    if (!/^[1-9]\d{0,3}$/.test(budget)) {
      throw new UsageError(
        `--budget "${budget}" is not valid: use a number of tasks, for example 3`,
      );
    }
    const { ID, Version } = await engine.get<ServiceJson>(`/services/${encodeURIComponent(name)}`);
    const path = `/services/${ID}/rebalance?version=${Version.Index}&budget=${budget}`;
    const { Tasks } = await engine.post<{ Tasks: readonly string[] }>(path, {});
    if (Tasks.length === 0) {
      printLine(`${name} is as even as the room on the nodes allows`);
      return;
    }
    printLine(
      Tasks.length === 1 ? `1 task of ${name} moves` : `${Tasks.length} tasks of ${name} move`,
    );
    if (!flags.detach) await moved(engine, ID, Tasks);
  },
});

const rm = command({
  name: 'rm',
  about: 'Remove services and their tasks',
  takes: 'SERVICE...',
  examples: ['shoal service rm web'],
  async run({ engine, rest }) {
    for (const name of some(rest, 'a service')) {
      await engine.remove(`/services/${encodeURIComponent(name)}`);
      printLine(name);
    }
  },
});

const logs = command({
  name: 'logs',
  about: "Print the output of a service's tasks",
  takes: 'SERVICE',
  flags: {
    follow: { short: 'f', about: 'Print new output as it comes' },
    tail: { value: 'N', about: 'Start at the last N lines of each task (default: all)' },
  },
  examples: ['shoal service logs --follow --tail 20 web'],
  async run({ engine, flags, rest }) {
    await serviceLogs(engine, flags, one(rest, 'a service'));
  },
});

const explain = command({
  name: 'explain',
  about: 'Explain where the tasks run, why some wait, the replica count, and when a job runs',
  takes: 'SERVICE',
  examples: ['shoal service explain web'],
  async run({ engine, flags, rest }) {
    const name = one(rest, 'a service');
    const filters = encodeURIComponent(JSON.stringify({ name: [name] }));
    const found = await engine.get<ServiceJson[]>(`/services?status=true&filters=${filters}`);
    const service = found.find(({ Spec }) => Spec.Name === name);
    const Placement = await explainPlacement(engine, name);
    const count =
      service !== undefined && hasSchedule(service)
        ? { json: service, text: cronText(service, Date.now()) }
        : await serviceExplain(engine, name);
    const parts = [count.text, placementText(Placement)].filter((text) => text !== '');
    put(flags, { json: { ...count.json, Placement }, text: parts.join('\n') });
  },
});

const plan = command({
  name: 'plan',
  about: 'Show which tasks a new or changed service would start, stop and move, and change nothing',
  takes: '[-- DOCKER COMMAND...]',
  flags: {
    file: { value: 'FILE', about: 'The spec of a service, as "docker service inspect" prints it' },
  },
  examples: [
    'shoal service plan -- docker service update --image web:2 web',
    'shoal service plan -- docker service create --name db --constraint node.labels.disk==ssd db:1',
    'shoal service plan -- docker stack deploy -c compose.yaml shop',
    'shoal service plan --file web.json',
  ],
  async run({ engine, flags, rest }) {
    if ((flags.file === undefined) === (rest.length === 0)) {
      throw new UsageError('service plan needs a docker command after --, or --file');
    }
    const plans =
      flags.file === undefined
        ? await plansOfDocker(engine, dockerArguments(rest))
        : [await planOfSpec(engine, flags.file, await yamlFile(flags.file))];
    put(flags, plansOutput(plans));
  },
});

export const service: Group = {
  name: 'service',
  about: 'Create, list, scale, update and remove services',
  commands: [
    create,
    ls,
    ps,
    scale,
    update,
    pause,
    resume,
    promote,
    abort,
    rebalance,
    runNow,
    rm,
    logs,
    autoscale,
    explain,
    plan,
  ],
};
