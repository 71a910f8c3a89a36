import type { NetworkJson } from '../../shared/docker/api/engine.ts';
import type { ServiceJson, TaskJson } from '../../shared/docker/api/swarm.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { withForceUpdate } from '../../shared/model/service/restart.ts';
import { scalingFacts, scalingFindings } from '../../shared/project/preview/scaling.ts';
import { creationRefusal } from '../../shared/project/steps/check-steps.ts';
import { serviceExplain } from '../autoscale/autoscale.ts';
import {
  BUILD_FLAGS,
  BUILD_ON_FLAG,
  buildOptions,
  parseBuildPlace,
} from '../build/build-options.ts';
import { serviceBuilder } from '../build/io/service-builder.ts';
import { oneArgument, requireArguments, UsageError } from '../command-line/arguments.ts';
import { command, type Flags, type Group, STALE } from '../command-line/command.ts';
import { REGISTRY_AUTH_FLAGS } from '../command-line/registry-auth-flags.ts';
import { envFile } from '../files/io/input-file.ts';
import { yamlFile } from '../files/io/yaml-file.ts';
import { useRegistryLogins } from '../image/io/use-logins.ts';
import { cronText, hasSchedule } from '../jobs/cron.ts';
import { serviceDetails } from '../output/details.ts';
import { printLine, printList, printOutput, warn } from '../output/io/output.ts';
import { serviceRows, taskRows } from '../output/rows.ts';
import { delayedStopsText, failuresText, serviceFailures } from '../service/failures.ts';
import {
  createService,
  hasImage,
  rollBackService,
  updateService,
} from '../service/io/change-service.ts';
import { confirmLosses } from '../service/io/confirm-losses.ts';
import { converge, followChange, followScaling } from '../service/io/converge.ts';
import { plansOfDocker } from '../service/io/docker-plan.ts';
import { incompleteDataWarnings } from '../service/io/initializing-tasks.ts';
import { serviceLogs } from '../service/io/print-logs.ts';
import { rebalanceAll, rebalanceNamed } from '../service/io/rebalance.ts';
import { explainPlacement, placementText, plansOutput } from '../service/placement.ts';
import { dockerArguments, planOfSpec } from '../service/plan.ts';
import { serviceRecommend } from '../service/recommend.ts';
import {
  imageRepository,
  scaledMode,
  scalePair,
  serviceSpec,
  withImage,
} from '../service/service-spec.ts';
import { reviewPlan, YES_TO_PLAN } from '../stack/ask/review.ts';
import { nodesOfTasks } from '../task/io/task-nodes.ts';
import { serviceRestart } from './restart.ts';
import { autoscale } from './service-autoscale.ts';

export const DETACH = {
  detach: { short: 'd', about: 'Exit immediately instead of waiting for the tasks to converge' },
} as const satisfies Flags;

const create = command({
  name: 'create',
  about: 'Create a service',
  takes: 'IMAGE [-- COMMAND...]',
  flags: {
    name: { value: 'NAME', about: 'Service name (default: a random name)' },
    replicas: {
      value: 'N',
      about: 'Number of tasks, or number of completions for a job (default: 1)',
    },
    mode: {
      value: 'MODE',
      about: 'Service mode: replicated (default), global, replicated-job or global-job',
    },
    'max-concurrent': {
      value: 'N',
      about: 'Number of job tasks to run concurrently (default: equal to --replicas)',
    },
    network: { value: 'NETWORK', many: true, about: 'Attach the tasks to a network' },
    publish: {
      short: 'p',
      value: 'PORT',
      many: true,
      about:
        "Publish a port on all nodes, for example 8080:80 or 53:53/udp. If you give only the container's port, Shoal chooses a free port to publish",
    },
    env: { short: 'e', value: 'KEY=VALUE', many: true, about: 'Set an environment variable' },
    'env-file': { value: 'FILE', many: true, about: 'Read environment variables from a file' },
    label: { short: 'l', value: 'KEY=VALUE', many: true, about: 'Set a service label' },
    constraint: {
      value: 'EXPRESSION',
      many: true,
      about: 'Add a placement constraint, for example node.role==worker',
    },
    'limit-memory': { value: 'SIZE', about: 'Memory limit per task, for example 64m' },
    'limit-cpu': { value: 'CPUS', about: 'CPU limit per task in cores, for example 0.5' },
    ...REGISTRY_AUTH_FLAGS,
    ...DETACH,
  },
  waits: true,
  examples: [
    'shoal service create --name web --replicas 3 --publish 8080:80 nginx',
    'shoal service create --name tick busybox -- sh -c "date; sleep 60"',
  ],
  async run({ engine, flags, rest }) {
    const [image, ...command] = rest;
    if (image === undefined) throw new UsageError('"service create" requires an image');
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
    if (flags.publish?.length) {
      // The creation itself only warns about a port that a host's program uses, as Docker's clients expect.
      const refusal = await creationRefusal(engine, body);
      if (refusal !== undefined) throw new Error(refusal);
    }
    await useRegistryLogins(engine, flags);
    const { ID, Warnings } = await createService(engine, body, flags.name, image);
    printLine(ID);
    Warnings?.forEach(warn);
    if (!flags.detach) await followChange(engine, ID, 'creation');
  },
});

const ls = command({
  name: 'ls',
  about: 'List services',
  flags: STALE,
  examples: ['shoal service ls', 'shoal service ls --format json'],
  async run({ engine, flags }) {
    const services = await engine.get<ServiceJson[]>('/services?status=true');
    printList(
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
    const name = oneArgument(rest, 'a service');
    const service = await engine.get<ServiceJson>(`/services/${encodeURIComponent(name)}`);
    const tasks = await engine.get<TaskJson[]>('/tasks', { service: [service.ID] });
    const nodes = await nodesOfTasks(engine, tasks);
    printList(flags, tasks, taskRows(tasks, nodes, [service], Date.now()));
  },
});

const inspect = command({
  name: 'inspect',
  about: 'Show the settings of a service, and the state of its update',
  takes: 'SERVICE',
  flags: STALE,
  examples: ['shoal service inspect web', 'shoal service inspect web --format json'],
  async run({ engine, flags, rest }) {
    const name = oneArgument(rest, 'a service');
    const json = await engine.get<ServiceJson>(`/services/${encodeURIComponent(name)}`);
    const networks = await engine.get<NetworkJson[]>('/networks');
    printOutput(flags, { json, text: serviceDetails(json, networks) });
  },
});

const rollback = command({
  name: 'rollback',
  about: 'Return a service to its previous spec',
  takes: 'SERVICE',
  flags: { ...DETACH, ...YES_TO_PLAN },
  waits: true,
  examples: ['shoal service rollback web'],
  async run({ engine, flags, rest }) {
    const name = oneArgument(rest, 'a service');
    const path = `/services/${encodeURIComponent(name)}`;
    const service = await engine.getForUpdate<ServiceJson>(path);
    if (service.PreviousSpec === undefined)
      throw new Error(`cannot roll back service ${name}: it has no previous spec`);
    await confirmLosses(engine, flags, [service.Spec], [service.PreviousSpec]);
    (await rollBackService(engine, service)).forEach(warn);
    if (flags.detach) return printLine(`started the rollback of ${name}`);
    await followChange(engine, service.ID, 'rollback');
    printLine(`rolled back ${name}`);
  },
});

export const scale = command({
  name: 'scale',
  about: 'Scale one or more replicated services or jobs',
  takes: 'SERVICE=REPLICAS...',
  flags: { ...DETACH, ...YES_TO_PLAN },
  waits: true,
  examples: ['shoal service scale web=5', 'shoal service scale web=5 worker=20'],
  async run({ engine, flags, rest }) {
    const scaled = new Map<
      string,
      Readonly<{ name: string; service: ServiceJson; replicas: number }>
    >();
    for (const { service: name, replicas } of requireArguments(rest, 'SERVICE=REPLICAS').map(
      scalePair,
    )) {
      const service = await engine.get<ServiceJson>(`/services/${encodeURIComponent(name)}`);
      scaled.set(service.ID, { name, service, replicas });
    }
    const scalings = [...scaled.values()].map(({ name, service: { Spec }, replicas }) => ({
      spec: Spec,
      mode: scaledMode(name, Spec.Mode, replicas),
    }));
    const findings = scalingFindings(scalings, await scalingFacts(engine, scalings));
    const stacks = new Set(scalings.map(({ spec }) => spec.Labels?.[STACK_LABEL]));
    const [stack] = stacks.size === 1 ? stacks : [];
    if (findings.length > 0) await reviewPlan(engine, { stack, findings }, flags);
    for (const { name, service, replicas } of scaled.values()) {
      const modeOf = ({ Spec }: ServiceJson) => scaledMode(name, Spec.Mode, replicas);
      const warnings = await updateService(engine, service.ID, {
        change: (current) => ({ ...current.Spec, Mode: modeOf(current) }),
        isApplied: (current) =>
          JSON.stringify(current.Spec.Mode) === JSON.stringify(modeOf(current)),
      });
      warnings.forEach(warn);
      printLine(`${name} scaled to ${replicas}`);
    }
    if (flags.detach) return;
    for (const { service, replicas } of scaled.values())
      await followScaling(engine, service, replicas);
  },
});

const update = command({
  name: 'update',
  about: 'Update the image of a service with a rolling update',
  takes: 'SERVICE',
  flags: {
    image: { value: 'IMAGE', about: 'Image to deploy' },
    build: { value: 'PATH', about: 'Build an image from this build context and deploy it' },
    ...BUILD_FLAGS,
    ...BUILD_ON_FLAG,
    ...REGISTRY_AUTH_FLAGS,
    ...DETACH,
    ...YES_TO_PLAN,
  },
  waits: true,
  examples: ['shoal service update web --build .', 'shoal service update web --image web:2'],
  async run({ engine, flags, rest }) {
    const name = oneArgument(rest, 'a service');
    if ((flags.image === undefined) === (flags.build === undefined)) {
      throw new UsageError('"service update" requires exactly one of --image and --build');
    }
    const build = serviceBuilder(engine, parseBuildPlace(flags['build-on']));
    const path = `/services/${encodeURIComponent(name)}`;
    const { ID, Spec } = await engine.get<ServiceJson>(path);
    const [image = ''] =
      flags.image === undefined
        ? await build([imageRepository(Spec)], buildOptions(flags.build ?? '', flags))
        : [flags.image];
    await confirmLosses(engine, flags, [Spec], [withImage(Spec, image)]);
    await useRegistryLogins(engine, flags);
    const stopped = await incompleteDataWarnings(engine, { service: [ID] }, 'update');
    const warnings = await updateService(engine, ID, {
      change: (current) => withImage(current.Spec, image),
      isApplied: (current) => hasImage(current.Spec, image),
    });
    [...warnings, ...stopped].forEach(warn);
    if (flags.detach) printLine(`started the update of ${name} to ${image}`);
    else printLine((await followChange(engine, ID, 'update')) ?? `${name} updated to ${image}`);
  },
});

const runNow = command({
  name: 'run-now',
  about: 'Run a job immediately, regardless of its schedule',
  takes: 'JOB',
  flags: DETACH,
  waits: true,
  examples: ['shoal service run-now backup'],
  async run({ engine, flags, rest }) {
    const name = oneArgument(rest, 'a job');
    const { ID, Spec } = await engine.get<ServiceJson>(`/services/${encodeURIComponent(name)}`);
    if ((Spec.Mode.ReplicatedJob ?? Spec.Mode.GlobalJob) === undefined) {
      throw new UsageError(`cannot run service ${name} now: it is not a job`);
    }
    await updateService(engine, ID, {
      change: (current) => withForceUpdate(current.Spec),
      isApplied: (current, before) =>
        current.Spec.TaskTemplate.ForceUpdate !== before.Spec.TaskTemplate.ForceUpdate,
    });
    printLine(`job ${name} started`);
    if (!flags.detach) await converge(engine, ID);
  },
});

const DEFAULT_BUDGET = 10;

const rebalance = command({
  name: 'rebalance',
  about: 'Spread the tasks of all or some services evenly across the nodes',
  takes: '[SERVICE...]',
  flags: {
    budget: { value: 'N', about: `Maximum number of tasks to move (default: ${DEFAULT_BUDGET})` },
    ...DETACH,
  },
  waits: true,
  examples: ['shoal service rebalance', 'shoal service rebalance --budget 3 web'],
  async run({ engine, flags, rest }) {
    const { budget = String(DEFAULT_BUDGET) } = flags;
    if (!/^[1-9]\d{0,3}$/.test(budget)) {
      throw new UsageError(
        `invalid --budget "${budget}": expected a number of tasks, for example 3`,
      );
    }
    const options = { budget: Number(budget), detach: flags.detach === true };
    await (rest.length === 0
      ? rebalanceAll(engine, options)
      : rebalanceNamed(engine, rest, options));
  },
});

const rm = command({
  name: 'rm',
  about: 'Remove one or more services',
  takes: 'SERVICE...',
  examples: ['shoal service rm web'],
  async run({ engine, rest }) {
    for (const name of requireArguments(rest, 'a service')) {
      const warnings = await incompleteDataWarnings(engine, { service: [name] }, 'removal');
      await engine.remove(`/services/${encodeURIComponent(name)}`);
      warnings.forEach(warn);
      printLine(name);
    }
  },
});

const logs = command({
  name: 'logs',
  about: 'Fetch the logs of a service',
  takes: 'SERVICE',
  flags: {
    follow: { short: 'f', about: 'Follow log output' },
    tail: {
      value: 'N',
      about: "Number of lines to show from the end of each task's log (default: all)",
    },
  },
  waits: true,
  examples: ['shoal service logs --follow --tail 20 web'],
  async run({ engine, flags, rest }) {
    await serviceLogs(engine, flags, oneArgument(rest, 'a service'));
  },
});

const explain = command({
  name: 'explain',
  about:
    'Explain the failures, task placement, autoscaling decisions and job schedule of a service',
  takes: 'SERVICE',
  examples: ['shoal service explain web'],
  async run({ engine, flags, rest }) {
    const name = oneArgument(rest, 'a service');
    const filters = encodeURIComponent(JSON.stringify({ name: [name] }));
    const found = await engine.get<ServiceJson[]>(`/services?status=true&filters=${filters}`);
    const service = found.find(({ Spec }) => Spec.Name === name);
    const Placement = await explainPlacement(engine, name);
    const Failures = await serviceFailures(engine, name);
    const count =
      service !== undefined && hasSchedule(service)
        ? { json: service, text: cronText(service, Date.now()) }
        : await serviceExplain(engine, name);
    const stops = await delayedStopsText(engine, name);
    const parts = [failuresText(Failures), stops, count.text, placementText(Placement)].filter(
      (text) => text !== '',
    );
    printOutput(flags, { json: { ...count.json, Placement, Failures }, text: parts.join('\n') });
  },
});

const recommend = command({
  name: 'recommend',
  about: 'Recommend CPU and memory reservations and limits, based on observed usage and OOM kills',
  takes: '[SERVICE...]',
  examples: ['shoal service recommend web', 'shoal service recommend --format json'],
  async run({ engine, flags, rest }) {
    printOutput(flags, await serviceRecommend(engine, rest));
  },
});

const plan = command({
  name: 'plan',
  about: 'Show which tasks a change would start, stop or move, without applying it',
  takes: '[-- DOCKER COMMAND...]',
  flags: {
    file: {
      value: 'FILE',
      about: 'Read the service spec from a file in the format of "docker service inspect"',
    },
  },
  examples: [
    'shoal service plan -- docker service update --image web:2 web',
    'shoal service plan -- docker service create --name db --constraint node.labels.disk==ssd db:1',
    'shoal service plan -- docker stack deploy -c compose.yaml shop',
    'shoal service plan --file web.json',
  ],
  async run({ engine, flags, rest }) {
    if ((flags.file === undefined) === (rest.length === 0)) {
      throw new UsageError('"service plan" requires either --file or a docker command after "--"');
    }
    const plans =
      flags.file === undefined
        ? await plansOfDocker(engine, dockerArguments(rest))
        : [await planOfSpec(engine, flags.file, await yamlFile(flags.file))];
    printOutput(flags, plansOutput(plans));
  },
});

export const service: Group = {
  name: 'service',
  about: 'Manage services',
  commands: [
    create,
    ls,
    ps,
    inspect,
    scale,
    update,
    serviceRestart,
    rollback,
    rebalance,
    runNow,
    rm,
    logs,
    autoscale,
    explain,
    recommend,
    plan,
  ],
};
