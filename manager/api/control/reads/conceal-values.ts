// Masks the stored values of stacks for viewers. Any other user who can read a service can also change its command, and so
// can obtain whatever the service gets.

import type { Caller } from '../../../../shared/access/caller.ts';
import type {
  Config,
  Service,
  ServiceSpec,
  Task,
  TaskSpec,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  HTTP_PREFIX,
  STACK_IMAGE_LABEL,
  STACK_LABEL,
  STACK_VALUES_LABEL,
} from '../../../../shared/labels/names.ts';
import { type Mask, maskOf } from '../../../../shared/text/mask.ts';
import { type ValueMasks, valueMasksOf } from '../../../model/services/value-masks.ts';
import { labelFilterKey } from '../../../store/indexes.ts';
import type { ReadView } from '../../../store/types.ts';

type Labels = Record<string, string>;

/** Returns the masks that apply to a caller, or undefined if there is nothing to mask. */
export function masksFor(
  view: ReadView,
  caller: Caller,
  stack: string | undefined,
): ValueMasks | undefined {
  return caller.role === 'viewer' ? valueMasksOf(view, stack) : undefined;
}

/** Returns the texts that a caller must not see in logs, by stack. */
export function secretsByStack(view: ReadView, caller: Caller): Map<string, readonly string[]> {
  if (caller.role !== 'viewer') return new Map();
  const stacks = view
    .byKey('secret', 'label', labelFilterKey(STACK_VALUES_LABEL))
    .map(({ spec }) => spec?.labels[STACK_VALUES_LABEL] ?? '');
  return new Map(stacks.map((stack) => [stack, valueMasksOf(view, stack)?.secrets ?? []]));
}

/** Returns a response whose messages have no value of any stack. The error of a task can quote its command or its health check. */
export function concealedMessages<T>(view: ReadView, caller: Caller, response: T): T {
  const secrets = [...secretsByStack(view, caller).values()].flat();
  return secrets.length === 0 ? response : maskedMessages(response, maskOf(secrets));
}

/** Masks the sentences in an object. Names, ids and states have no spaces, and stay as they are. */
export function maskedMessages<T>(value: T, mask: Mask): T {
  return mapTexts(value, (text) => (/\s/.test(text) ? mask(text) : text));
}

export function maskedService(service: Service, { log }: ValueMasks): Service {
  const { updateStatus, warnings } = service;
  return { ...service, ...maskedMessages({ updateStatus, warnings }, log) };
}

export function maskedSpec(spec: ServiceSpec, masks: ValueMasks): ServiceSpec {
  const { autoscale, preStart } = spec;
  return {
    ...spec,
    labels: maskedLabels(spec.labels, masks),
    task: maskedTaskSpec(spec.task, masks),
    autoscale: autoscale && { ...autoscale, metrics: mapTexts(autoscale.metrics, masks.log) },
    preStart: preStart && { steps: preStart.steps.map((step) => maskedProcess(step, masks)) },
  };
}

export function maskedTask(task: Task, masks: ValueMasks): Task {
  return {
    ...task,
    spec: maskedTaskSpec(task.spec, masks),
    serviceLabels: maskedLabels(task.serviceLabels, masks),
    status: maskedMessages(task.status, masks.log),
  };
}

export function maskedConfig(config: Config, { setting }: ValueMasks): Config {
  const { spec } = config;
  if (spec === undefined) return config;
  const text = Buffer.from(spec.data).toString();
  const masked = setting(text);
  return masked === text ? config : { ...config, spec: { ...spec, data: Buffer.from(masked) } };
}

function maskedTaskSpec(spec: TaskSpec | undefined, masks: ValueMasks): TaskSpec | undefined {
  if (spec?.container === undefined) return spec;
  const { container, logDriver } = spec;
  const { healthcheck } = container;
  const settings = <T>(value: T) => mapTexts(value, (text) => masks.setting(text));
  return {
    ...spec,
    logDriver: logDriver && { ...logDriver, options: settings(logDriver.options) },
    container: {
      ...maskedProcess(container, masks),
      labels: maskedLabels(container.labels, masks),
      healthcheck: healthcheck && { ...healthcheck, test: settings(healthcheck.test) },
      mounts: container.mounts.map(({ volume, ...mount }) => ({
        ...mount,
        volume: volume && { ...volume, driverOptions: settings(volume.driverOptions) },
      })),
    },
  };
}

function maskedProcess<T extends Record<'command' | 'args' | 'env', string[]>>(
  process: T,
  { setting }: ValueMasks,
): T {
  return {
    ...process,
    command: process.command.map((word) => setting(word)),
    args: process.args.map((word) => setting(word)),
    env: process.env.map((entry) => {
      const [name = '', value] = entry.split(/=(.*)/s);
      return value === undefined ? entry : `${name}=${setting(value, name)}`;
    }),
  };
}

/** Clients parse Shoal's own labels, so a short value such as a number stays there. */
function maskedLabels(labels: Labels, { setting, log }: ValueMasks): Labels {
  const masked = (key: string, value: string) => {
    const isRoute = key.startsWith(HTTP_PREFIX) && /\.(host|path|port)$/.test(key);
    if (isRoute || key === STACK_LABEL || key === STACK_IMAGE_LABEL) return value;
    return /^(shoal|io\.shoal|stack|cron|autoscale|resources)\./.test(key)
      ? log(value)
      : setting(value);
  };
  return Object.fromEntries(Object.entries(labels).map(([key, one]) => [key, masked(key, one)]));
}

/** Returns a copy of a message with each string changed, except for the tags of its unions. */
function mapTexts<T>(value: T, change: Mask): T {
  if (typeof value === 'string') return change(value) as T;
  if (Array.isArray(value)) return value.map((each) => mapTexts(each, change)) as T;
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value;
  const entries = Object.entries(value).map(([key, each]) => [
    key,
    key === '$case' ? each : mapTexts(each, change),
  ]);
  return Object.fromEntries(entries) as T;
}
