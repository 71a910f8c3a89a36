import { driverLabelErrors } from '../../../../shared/csi/driver-labels.ts';
import {
  ContainerSpec,
  Placement,
  type PortConfig,
  type ServiceSpec,
  type TaskSpec,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  CRON_SCHEDULE_LABEL,
  DRAIN_DELAY_LABEL,
  PARTITION_LABEL,
  REBALANCE_AFTER_LABEL,
} from '../../../../shared/labels/names.ts';
import { portProbeErrors } from '../../../../shared/model/http/probe.ts';
import { parseCronLabels } from '../../../../shared/model/jobs/cron-labels.ts';
import { isJob } from '../../../../shared/model/jobs/jobs.ts';
import { checkLabels } from '../../../../shared/model/labels.ts';
import { checkLogDriver } from '../../../../shared/model/logging/log-driver.ts';
import {
  checkEndpointOptions,
  INTERFACE_OPTION,
  interfaceNameProblem,
} from '../../../../shared/model/network/endpoint-options.ts';
import { hasHostAddress } from '../../../../shared/model/network/port-address.ts';
import { availabilityGroupErrors } from '../../../../shared/model/service/availability-group.ts';
import {
  MAX_SPREAD_LEVELS,
  parseConstraints,
} from '../../../../shared/model/service/constraint.ts';
import { drainDelayMs } from '../../../../shared/model/service/drain-delay.ts';
import { lifecycleErrors } from '../../../../shared/model/service/lifecycle.ts';
import { partitionError, partitionPolicyOf } from '../../../../shared/model/service/partition.ts';
import { rolloutErrors } from '../../../../shared/model/service/rollout-labels.ts';
import { unreachable } from '../../../../shared/unreachable.ts';
import { invalid, unimplemented } from '../../../model/errors.ts';
import { checkAllowFrom } from '../../../model/services/allow-from.ts';
import { placementErrors } from '../../../model/services/placement-labels.ts';
import { rebalanceErrors, rebalancePolicyOf } from '../../../model/services/rebalance-labels.ts';
import { checkAutoscale } from './autoscale.ts';
import { checkContainerOptions } from './container-options.ts';
import { checkContainerSpec } from './container-spec.ts';
import { checkEndpoint, completeEndpoint } from './endpoint.ts';
import { MAX_REPLICAS } from './limits.ts';
import { checkServiceName } from './names.ts';
import { checkPreStart } from './pre-start.ts';
import { checkResources } from './resources.ts';
import { checkRestartPolicy, checkUpdateConfig } from './update-config.ts';

/**
 * Applies defaults to the mode, the replica count, and the protocol and publish mode of ports. Without these defaults,
 * equivalent specs would compare as different.
 */
export function completeServiceSpec(spec: ServiceSpec): ServiceSpec {
  const { preStart, ...rest } = spec;
  return {
    ...rest,
    mode: completeMode(spec.mode),
    endpoint: completeEndpoint(spec.endpoint),
    ...(preStart?.steps.length && { preStart }),
  };
}

function completeMode(mode: ServiceSpec['mode']): ServiceSpec['mode'] {
  switch (mode?.$case) {
    case undefined:
      return { $case: 'replicated', value: { replicas: 1 } };
    case 'replicated':
      return { $case: 'replicated', value: { replicas: mode.value.replicas ?? 1 } };
    case 'replicatedJob': {
      const { maxConcurrent = 1, totalCompletions = maxConcurrent } = mode.value;
      return { $case: 'replicatedJob', value: { maxConcurrent, totalCompletions } };
    }
    default:
      return mode;
  }
}

/**
 * Performs all checks that do not depend on the cluster state. Expects the result of `completeServiceSpec`. Throws
 * ShoalError `invalid-argument`, or `unimplemented` for a Swarm feature that Shoal lacks. The message names the field.
 */
export function checkServiceSpec(spec: ServiceSpec): void {
  checkServiceName(spec.name);
  checkLabels('labels', spec.labels);
  checkAllowFrom(spec.labels);
  checkDrainDelay(spec.labels);
  const problems = [
    ...rolloutErrors(spec.labels),
    ...placementErrors(spec.labels),
    ...availabilityGroupErrors(spec.labels, isJob(spec)),
    ...rebalanceErrors(spec.labels),
    ...driverLabelErrors(spec.labels),
    ...lifecycleErrors(spec.labels),
    ...portProbeErrors(spec.labels),
  ];
  if (rebalancePolicyOf(spec.labels) !== undefined && spec.mode?.$case !== 'replicated') {
    problems.push(
      `${REBALANCE_AFTER_LABEL} applies only to replicated services: tasks of other modes cannot be moved`,
    );
  }
  const partition = partitionError(spec.labels);
  if (partition !== undefined) problems.push(partition);
  const isExclusive = partitionPolicyOf(spec.labels).kind === 'stop-after';
  if (
    isExclusive &&
    [spec.update, spec.rollback].some((config) => config?.order === 'start-first')
  ) {
    problems.push(
      `${PARTITION_LABEL} stop-after does not allow an old and a new task to overlap: use the update and rollback order stop-first`,
    );
  }
  if (problems.length > 0) throw invalid(`labels: ${problems.join('; ')}`);
  checkMode(spec.mode);
  checkTaskSpec(spec.task);
  checkNoUpdateConfig(spec);
  checkUpdateConfig('update', spec.update);
  checkUpdateConfig('rollback', spec.rollback);
  checkEndpoint(spec.endpoint);
  checkHostNetwork(spec);
  checkContainerOptions(spec);
  checkAutoscale(spec);
  checkCron(spec);
  checkPreStart(spec);
}

/**
 * Validates the `cron.` labels of a job. On other services only `cron.schedule` is rejected, because other tools may
 * use the prefix.
 */
function checkCron(spec: ServiceSpec): void {
  if (!isJob(spec)) {
    if (spec.labels[CRON_SCHEDULE_LABEL] === undefined) return;
    throw invalid('labels: cron.schedule requires a job: use mode replicated-job or global-job');
  }
  const result = parseCronLabels(spec.labels);
  if (result?.ok === false) throw invalid(`labels: ${result.errors.join('; ')}`);
}

function checkDrainDelay(labels: ServiceSpec['labels']): void {
  if (drainDelayMs(labels) !== undefined) return;
  const value = JSON.stringify(labels[DRAIN_DELAY_LABEL]);
  throw invalid(
    `labels: ${DRAIN_DELAY_LABEL} ${value} is invalid: use a duration of up to 1h, like 10s`,
  );
}

/**
 * Rejects an update config on a job, because a new iteration starts immediately. A rollback config is ignored, as in
 * Swarm.
 */
function checkNoUpdateConfig(spec: ServiceSpec): void {
  if (isJob(spec) && spec.update !== undefined) throw invalid('Jobs may not have an update config');
}

function checkMode(mode: ServiceSpec['mode']): void {
  switch (mode?.$case) {
    case undefined:
      throw invalid('mode: expected replicated, global, replicated-job or global-job');
    case 'global':
    case 'globalJob':
      return;
    case 'replicated': {
      const replicas = mode.value.replicas ?? 1;
      if (replicas < 0) throw invalid('Number of replicas must be non-negative');
      if (replicas > MAX_REPLICAS) {
        throw invalid(`Number of replicas must be at most ${MAX_REPLICAS}, not ${replicas}`);
      }
      return;
    }
    case 'replicatedJob':
      checkCompletions('Maximum concurrent jobs', mode.value.maxConcurrent ?? 0);
      checkCompletions('Total completed jobs', mode.value.totalCompletions ?? 0);
      return;
    default:
      unreachable(mode);
  }
}

function checkCompletions(field: string, count: number): void {
  if (count < 0) throw invalid(`${field} must not be negative`);
  if (count > MAX_REPLICAS) throw invalid(`${field} must be at most ${MAX_REPLICAS}, not ${count}`);
}

function checkTaskSpec(task: TaskSpec | undefined): void {
  if (task?.runtime !== undefined && !['', 'container'].includes(task.runtime)) {
    throw (task.runtime === 'plugin' ? unimplemented : invalid)(
      `TaskSpec: runtime ${JSON.stringify(task.runtime)} is not supported yet: use container`,
    );
  }
  // Report a missing container spec as a missing image, which is its first required field.
  checkContainerSpec(task?.container ?? ContainerSpec.fromPartial({}));
  if (task === undefined) return;
  checkResources(task.resources);
  checkRestartPolicy(task.restart);
  checkPlacement(task.placement ?? Placement.fromPartial({}));
  checkLogDriver('TaskSpec', task.logDriver);
  checkNetworkOptions(task.networks);
}

function checkNetworkOptions(networks: TaskSpec['networks']): void {
  const taken = new Set(['lo']);
  for (const { target, driverOptions } of networks) {
    checkEndpointOptions(driverOptions);
    const name = driverOptions[INTERFACE_OPTION];
    if (name === undefined) continue;
    const problem = taken.has(name)
      ? `interface name "${name}" is already in use: choose another name`
      : interfaceNameProblem(name);
    if (problem !== undefined) throw invalid(`TaskSpec: network ${target}: ${problem}`);
    taken.add(name);
  }
}

function checkPlacement(placement: Placement): void {
  parseConstraints(placement.constraints);
  if (placement.spreadOver.length > MAX_SPREAD_LEVELS) {
    throw invalid(
      `TaskSpec: a service can have at most ${MAX_SPREAD_LEVELS} placement preferences`,
    );
  }
  if (placement.maxReplicasPerNode < 0) {
    throw invalid('TaskSpec: replicas-max-per-node cannot be negative');
  }
}

/** A task on the `host` or `none` network has no address of its own that a published port could forward to. */
function checkHostNetwork(spec: ServiceSpec): void {
  const targets = spec.task?.networks.map(({ target }) => target) ?? [];
  for (const local of ['host', 'none']) {
    if (!targets.includes(local)) continue;
    if (targets.length > 1) {
      throw invalid(`TaskSpec: network ${local} cannot be combined with other networks`);
    }
    // On the host network, a host-mode port only reserves its number, as in Swarm.
    const isHarmless = (port: PortConfig) =>
      local === 'host' && port.publishMode === 'host' && !hasHostAddress(port);
    if (!(spec.endpoint?.ports ?? []).every(isHarmless)) {
      throw invalid(`EndpointSpec: ports cannot be published with network ${local}`);
    }
  }
}
