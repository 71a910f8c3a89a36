// Converts the `pre_start` key of a service to the `PreStart` field of its spec, and back.

import type { PreStartStepJson, ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { formatSingleUnitDuration } from '../../docker/duration.ts';
import { inDockerOrder } from '../../model/service/list-order.ts';
import type { Meaning } from './meaning.ts';
import { clearsEntrypoint, readEnvironment } from './read-process.ts';
import { type Entry, invalidValue, type Tree } from './reader.ts';

export function readPreStart(service: Entry, meaning: Meaning): Pick<ServiceSpecJson, 'PreStart'> {
  const steps = service.at('pre_start');
  if (meaning === 'swarm' || !steps.isGiven || steps.list.length === 0) return {};
  return { PreStart: steps.list.map((step) => readStep(step, service)) };
}

function readStep(step: Entry, service: Entry): PreStartStepJson {
  const perReplica = step.at('per_replica');
  if (perReplica.isGiven && perReplica.flag) {
    const expected =
      "false, because a step runs once for the whole service: run commands for each replica from the service's entrypoint";
    throw invalidValue(perReplica.path, expected, perReplica.value);
  }
  const [image, command, entrypoint] = [
    step.at('image'),
    step.at('command'),
    step.at('entrypoint'),
  ];
  // As for a service, a spec cannot clear the image's entrypoint, but it can replace the entrypoint with the command.
  const hasNoEntrypoint = clearsEntrypoint(entrypoint.isGiven || image.isGiven ? step : service);
  const fields: PreStartStepJson = {
    ...image.as('Image', ({ text }) => text),
    ...(hasNoEntrypoint
      ? command.as('Command', (entry) => entry.command)
      : {
          ...entrypoint.as('Command', (entry) => entry.command),
          ...command.as('Args', (entry) => entry.command),
        }),
    ...inDockerOrder(
      step.at('environment').as('Env', (entry) => readEnvironment(entry, 'compose')),
    ),
    ...step.at('working_dir').as('Dir', ({ text }) => text),
    ...step.at('user').as('User', ({ text }) => text),
    ...step.at('privileged').as('Privileged', ({ flag }) => flag),
    ...step.at('x-timeout').as('Timeout', ({ durationNs }) => durationNs),
  };
  if (!fields.Image && !fields.Command?.length && !fields.Args?.length) {
    throw invalidValue(command.path, 'a command, because the step has no image of its own');
  }
  return withoutEmpty(fields);
}

export function writePreStart({ PreStart = [] }: ServiceSpecJson): Tree[] {
  return PreStart.map((step) =>
    withoutEmpty({
      image: step.Image,
      entrypoint: step.Command,
      command: step.Args,
      environment: step.Env,
      working_dir: step.Dir,
      user: step.User,
      privileged: step.Privileged,
      'x-timeout': step.Timeout && formatSingleUnitDuration(step.Timeout),
    }),
  );
}

/** Removes the fields that the managers do not store. */
function withoutEmpty<T extends object>(fields: T): T {
  const isSet = (value: unknown) => (Array.isArray(value) ? value.length > 0 : Boolean(value));
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => isSet(value))) as T;
}
