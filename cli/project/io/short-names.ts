// Lets the commands for stacks, secrets, configs and volumes use the project's stack and the names in its Compose file.

import type { FileJson, ServiceJson } from '../../../shared/docker/api/swarm.ts';
import type { VolumeOverviewJson } from '../../../shared/docker/api/volume-overview.ts';
import { messageOf } from '../../../shared/errors.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { originalName } from '../../../shared/project/resolve/file-version.ts';
import { type Command, command } from '../../command-line/command.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { warn } from '../../output/io/output.ts';
import { PROJECT_FLAGS, type ProjectFlags, selectsStack } from '../project-flags.ts';
import { servicesIn } from '../stack-name.ts';
import { argumentStack, findStack, requireStack } from './project.ts';

type Reader = Pick<Engine, 'get'>;
type Names = readonly string[];

/** Returns a command that has the project's flags, and runs `inner` with the arguments that `resolve` returns. */
function inProject(
  inner: Command,
  resolve: (engine: Reader, flags: ProjectFlags, rest: Names) => Promise<Names>,
): Command {
  return command({
    ...inner,
    flags: { ...inner.flags, ...PROJECT_FLAGS },
    run: async (call) =>
      inner.run({ ...call, rest: await resolve(call.engine, call.flags, call.rest) }),
  });
}

/** Makes the argument of a command that takes one stack optional. The default is the project's stack. */
export function withProjectStack(inner: Command): Command {
  return inProject({ ...inner, takes: '[STACK]' }, async (engine, flags, rest) => [
    await argumentStack(engine, flags, rest),
  ]);
}

/** Lets the flags select the stack of a command that must not default to the working directory, such as a removal. */
export function withSelectedStack(inner: Command): Command {
  return inProject(inner, async (engine, flags, rest) =>
    selectsStack(flags) ? [await argumentStack(engine, flags, rest)] : rest,
  );
}

/** Accepts the names of the Compose file for the arguments that the usage line shows as `NAME`. */
export function withFileNames(kind: 'secret' | 'config', inner: Command): Command {
  return inProject(inner, async (engine, flags, rest) => {
    const stack = await optionalStack(engine, flags);
    if (stack === undefined) return rest;
    const all = await engine.get<FileJson[]>(`/${kind}s`);
    const members = all.filter(({ Spec }) => Spec.Labels?.[STACK_LABEL] === stack);
    const named = (objects: readonly FileJson[], name: string) =>
      objects.find(({ ID, Spec }) => Spec.Name === name || ID === name) ??
      objects
        .filter((each) => originalName(each) === name)
        .sort((a, b) => b.Version.Index - a.Version.Index)[0];
    return mapArguments(rest, inner.takes === 'NAME...' ? undefined : 0, (name) => {
      if (!selectsStack(flags) && named(all, name) !== undefined) return name;
      const found = named(members, name) ?? named(members, `${stack}_${name}`);
      if (found !== undefined || !selectsStack(flags)) return found?.Spec.Name ?? name;
      throw new Error(
        `stack ${stack} has no ${kind} "${name}": see "shoal ${kind} ls". For an external ${kind}, omit the flags that select the stack`,
      );
    });
  });
}

/**
 * Accepts the names of the Compose file for the arguments that the usage line shows as `VOLUME`. If the command
 * `creates` the volume, a name without the stack's prefix is valid too, so only the flags can select the project.
 */
export function withVolumeNames(inner: Command, { creates = false } = {}): Command {
  const { takes = '' } = inner;
  const position = takes === 'VOLUME...' ? undefined : takes.split(' ').indexOf('VOLUME');
  return inProject(inner, async (engine, flags, rest) => {
    const stack = await optionalStack(engine, flags);
    if (stack === undefined) return rest;
    if (selectsStack(flags)) {
      const mounted = (await servicesIn(engine)(stack)).flatMap(mountedVolumes);
      return mapArguments(rest, position, (name) => {
        const full = `${stack}_${name}`;
        const isFull = name.startsWith(`${stack}_`) || mounted.includes(name);
        return isFull && !mounted.includes(full) ? name : full;
      });
    }
    const { Volumes = [], Warnings = [] } = await volumesOf(engine);
    const exists = (name: string) => Volumes.some(({ ID, Name }) => Name === name || ID === name);
    return mapArguments(rest, position, (name) => {
      const full = `${stack}_${name}`;
      if (exists(name) || !exists(full)) return name;
      // A node that has not responded can have a volume with the exact name.
      if (!creates && Warnings.length === 0) return full;
      warn(`using the name ${name} as given. The volume of this project is ${full}`);
      return name;
    });
  });
}

function mountedVolumes({ Spec }: ServiceJson): string[] {
  return (Spec.TaskTemplate.ContainerSpec?.Mounts ?? []).flatMap(({ Source }) => Source ?? []);
}

/** Returns no volumes if the daemon cannot list them. The command then uses its arguments as they are. */
async function volumesOf(engine: Reader): Promise<Partial<VolumeOverviewJson>> {
  return engine.get<VolumeOverviewJson>('/cluster/volumes').catch((error: unknown) => {
    if (error instanceof EngineError) return {};
    throw error;
  });
}

/** Like `findStack`, but a project that the flags do not select must not make a command with full names fail. */
async function optionalStack(engine: Reader, flags: ProjectFlags): Promise<string | undefined> {
  if (selectsStack(flags)) return requireStack(engine, flags);
  return findStack(engine, flags).catch((error: unknown) => {
    warn(messageOf(error));
    return undefined;
  });
}

/** Converts the argument at `position`, or all arguments if it is undefined. */
function mapArguments(
  rest: Names,
  position: number | undefined,
  convert: (name: string) => string,
): Names {
  return rest.map((name, index) => ((position ?? index) === index ? convert(name) : name));
}
