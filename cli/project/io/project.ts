// Resolves the stack and the services that a command refers to in the directory of a Compose project.

import type { ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../shared/errors.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { oneArgument, UsageError } from '../../command-line/arguments.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { warn } from '../../output/io/output.ts';
import { checkStackOf } from '../environment.ts';
import { type ProjectFlags, selectsStack } from '../project-flags.ts';
import { memberNamed, membersOf, shortName } from '../service-names.ts';
import { defaultStack, type ServicesOf, servicesIn } from '../stack-name.ts';
import { projectNames } from './selected-project.ts';

type Reader = Pick<Engine, 'get'>;

const MAX_LISTED_SERVICES = 20;

/**
 * Returns the value of `--stack`, or else the name that `stack deploy` would use. Returns undefined outside a project.
 * The stack may not exist yet.
 */
export function findStack(engine: Reader, flags: ProjectFlags): Promise<string | undefined> {
  return stackOf(flags, servicesIn(engine));
}

async function stackOf(flags: ProjectFlags, servicesOf: ServicesOf): Promise<string | undefined> {
  if (flags.stack === '') throw new UsageError('--stack needs a value: --stack=STACK');
  if (flags.environment !== undefined) {
    const environment = (await projectNames(flags))?.environment;
    if (environment && flags.stack !== undefined) checkStackOf(environment, flags.stack);
    return flags.stack ?? environment?.stack;
  }
  if (flags.stack !== undefined) return flags.stack;
  const names = await projectNames(flags).catch((error: unknown) => {
    const message = `cannot determine the project's stack: ${messageOf(error)}. Fix that, or pass --stack STACK`;
    throw new Error(message, { cause: error });
  });
  return names && defaultStack(servicesOf, names, 'with --stack');
}

/** Like `findStack`, but throws a UsageError outside a project. */
export async function requireStack(engine: Reader, flags: ProjectFlags): Promise<string> {
  const stack = await findStack(engine, flags);
  if (stack !== undefined) return stack;
  throw new UsageError(
    'there is no Compose file in the current directory: change to the directory of a project, or pass --stack STACK',
  );
}

/** Returns the stack that the command line names, either as an argument or with `--stack`. */
export function namedStack({ stack }: ProjectFlags, rest: readonly string[]): string | undefined {
  if (rest.length === 0) return stack;
  if (stack !== undefined) throw new UsageError('--stack cannot be combined with an argument');
  return oneArgument(rest, 'a stack name');
}

/** Like `requireStack`, for a command whose optional argument is the stack. */
export function argumentStack(
  engine: Reader,
  flags: ProjectFlags,
  rest: readonly string[],
): Promise<string> {
  const stack = namedStack(flags, rest);
  return requireStack(engine, stack === undefined ? flags : { ...flags, stack });
}

/** Returns the services of a stack, with their task counts. Throws if it has none. */
export async function stackServices(engine: Reader, stack: string): Promise<ServiceJson[]> {
  const services = await engine.get<ServiceJson[]>('/services?status=true', {
    label: [`${STACK_LABEL}=${stack}`],
  });
  if (services.length === 0) throw stackNotFound(stack);
  return services;
}

/**
 * Returns one service for each name, in the same order. The exact name or ID of a service wins over a name in the
 * Compose file, unless the flags select a stack. Throws for the first name that matches no service.
 */
export async function resolveServices(
  engine: Reader,
  flags: ProjectFlags,
  names: readonly string[],
): Promise<ServiceJson[]> {
  const all = await engine.get<ServiceJson[]>('/services');
  const exact = names.map((name) =>
    selectsStack(flags) ? undefined : all.find(({ ID, Spec }) => Spec.Name === name || ID === name),
  );
  const stack = exact.includes(undefined) ? await findStack(engine, flags) : undefined;
  return names.map((name, index) => {
    const found = exact[index] ?? (stack === undefined ? undefined : memberNamed(all, stack, name));
    if (found === undefined) throw serviceNotFound(all, stack, name);
    return found;
  });
}

/** Like `resolveServices`, for one name. */
export async function resolveService(
  engine: Reader,
  flags: ProjectFlags,
  name: string,
): Promise<ServiceJson> {
  const [service] = await resolveServices(engine, flags, [name]);
  if (service === undefined) throw serviceNotFound([], undefined, name);
  return service;
}

/**
 * Like `findStack` for a report about the whole cluster, whose services are already known. The working directory must not
 * make such a report fail, so a project that cannot be read is only a warning. A stack that the flags select must exist,
 * unless the services are unknown.
 */
export async function projectAmong(
  services: readonly ServiceJson[] | undefined,
  flags: ProjectFlags,
): Promise<string | undefined> {
  try {
    const stack = await stackOf(flags, async (name) => membersOf(services ?? [], name));
    if (services === undefined) return stack;
    if (stack === undefined || !selectsStack(flags) || membersOf(services, stack).length > 0)
      return stack;
    throw stackNotFound(stack);
  } catch (error) {
    if (selectsStack(flags)) throw error;
    warn(messageOf(error));
    return undefined;
  }
}

function stackNotFound(stack: string): Error {
  return new Error(`stack "${stack}" not found: run "shoal deploy", or see "shoal stack ls"`);
}

/** Returns the error for a name that matches no service. `stack` is undefined outside a project. */
export function serviceNotFound(
  services: readonly ServiceJson[],
  stack: string | undefined,
  name: string,
): Error {
  if (stack === undefined) {
    return new Error(
      `service "${name}" not found: use a name from "shoal service ls", change to the directory of a project, or pass --stack STACK`,
    );
  }
  const known = membersOf(services, stack).map(({ Spec }) => shortName(Spec.Name, stack));
  if (known.length === 0) return stackNotFound(stack);
  const listed = known.sort().slice(0, MAX_LISTED_SERVICES).join(', ');
  const more = known.length > MAX_LISTED_SERVICES ? ', ...' : '';
  return new Error(`stack ${stack} has no service "${name}": its services are ${listed}${more}`);
}
