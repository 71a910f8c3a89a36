import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { isAtLeast } from '../kernel-version.ts';
import type { OciSeccomp } from '../spec/oci.ts';
import { BY_ARCHITECTURE } from './seccomp-table.ts';

type Condition = Readonly<{ arches?: string[]; caps?: string[]; minKernel?: string }>;
type Rule = OciSeccomp['syscalls'][number] &
  Readonly<{ name?: string; includes?: Condition; excludes?: Condition }>;
type Profile = Omit<OciSeccomp, 'syscalls'> &
  Readonly<{
    syscalls?: readonly Rule[];
    archMap?: readonly { architecture: string; subArchitectures?: string[] }[];
  }>;

/** Maps Node's architecture names to Docker's. */
const DOCKER_ARCHITECTURES: Readonly<Record<string, string>> = { x64: 'amd64', arm64: 'arm64' };

/**
 * Parses a profile in Docker's JSON format (`--security-opt seccomp=FILE`). Omits rules that do not apply to this host
 * or to the capabilities in `held`. Returns undefined for an empty profile. Throws `invalid-argument` for an invalid
 * one.
 */
export function parseSeccomp(
  text: string,
  host: Readonly<{ architecture: string; kernelVersion: string }>,
  held: readonly string[],
): OciSeccomp | undefined {
  const profile = decode(text);
  const { defaultAction, syscalls = [], archMap = [], architectures = [] } = profile;
  if (!defaultAction && syscalls.length === 0) return undefined;
  if (architectures.length > 0 && archMap.length > 0) {
    throw invalidProfile(
      "both 'architectures' and 'archMap' are specified in the seccomp profile, use either 'architectures' or 'archMap'",
    );
  }
  const [native = ''] = BY_ARCHITECTURE[host.architecture]?.architectures ?? [];
  const mapped = archMap.find(({ architecture }) => architecture === native);
  const evaluate = (condition: Condition) => ({
    arch: condition.arches?.includes(DOCKER_ARCHITECTURES[host.architecture] ?? ''),
    caps: condition.caps?.map((name) => held.includes(name)),
    kernel: condition.minKernel && isAtLeast(host.kernelVersion, condition.minKernel),
  });
  const applies = ({ includes = {}, excludes = {} }: Rule) => {
    const [wanted, excluded] = [evaluate(includes), evaluate(excludes)];
    return (
      wanted.arch !== false &&
      wanted.caps?.includes(false) !== true &&
      wanted.kernel !== false &&
      !excluded.arch &&
      !excluded.caps?.includes(true) &&
      !excluded.kernel
    );
  };
  const { defaultErrnoRet, flags, listenerPath, listenerMetadata } = profile;
  return {
    defaultAction,
    ...omitUndefined({ defaultErrnoRet, flags, listenerPath, listenerMetadata }),
    architectures:
      mapped === undefined
        ? architectures
        : [mapped.architecture, ...(mapped.subArchitectures ?? [])],
    syscalls: syscalls.filter(applies).map(({ name, names = [], action, errnoRet, args }) => {
      if (name && names.length > 0) {
        throw invalidProfile(
          "both 'name' and 'names' are specified in the seccomp profile, use either 'name' or 'names'",
        );
      }
      return { names: name ? [name] : names, action, ...omitUndefined({ errnoRet, args }) };
    }),
  };
}

function decode(text: string): Profile {
  try {
    const profile: unknown = JSON.parse(text);
    if (typeof profile === 'object' && profile !== null) return profile as Profile;
  } catch (error) {
    throw invalidProfile(`Decoding seccomp profile failed: ${messageOf(error)}`);
  }
  throw invalidProfile('Decoding seccomp profile failed: expected an object');
}

type Defined<T> = { [K in keyof T]?: Exclude<T[K], undefined> };

/** Returns `fields` without the undefined values. */
function omitUndefined<T extends object>(fields: T): Defined<T> {
  const entries = Object.entries(fields).filter(([, value]) => value !== undefined);
  return Object.fromEntries(entries) as Defined<T>;
}

function invalidProfile(message: string): ShoalError {
  return new ShoalError('invalid-argument', message);
}
