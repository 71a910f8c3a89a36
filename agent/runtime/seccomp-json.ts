import { messageOf, ShoalError } from '../../shared/errors.ts';
import { isAtLeast } from './kernel-version.ts';
import type { OciSeccomp } from './oci.ts';
import { BY_ARCHITECTURE } from './seccomp-table.ts';

type Condition = Readonly<{ arches?: string[]; caps?: string[]; minKernel?: string }>;
type Rule = OciSeccomp['syscalls'][number] &
  Readonly<{ name?: string; includes?: Condition; excludes?: Condition }>;
type Profile = Omit<OciSeccomp, 'syscalls'> &
  Readonly<{
    syscalls?: readonly Rule[];
    archMap?: readonly { architecture: string; subArchitectures?: string[] }[];
  }>;

/** Docker's names of architectures, by Node's. */
const DOCKER_ARCHITECTURES: Readonly<Record<string, string>> = { x64: 'amd64', arm64: 'arm64' };

/**
 * A profile in Docker's JSON form (`--security-opt seccomp=FILE`) for a container that holds these capabilities: rules
 * that are for others are left out. Undefined: it filters nothing. Throws `invalid-argument`.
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
    throw refused(
      "both 'architectures' and 'archMap' are specified in the seccomp profile, use either 'architectures' or 'archMap'",
    );
  }
  const [native = ''] = BY_ARCHITECTURE[host.architecture]?.architectures ?? [];
  const mapped = archMap.find(({ architecture }) => architecture === native);
  const holds = (condition: Condition) => ({
    arch: condition.arches?.includes(DOCKER_ARCHITECTURES[host.architecture] ?? ''),
    caps: condition.caps?.map((name) => held.includes(name)),
    kernel: condition.minKernel && isAtLeast(host.kernelVersion, condition.minKernel),
  });
  const applies = ({ includes = {}, excludes = {} }: Rule) => {
    const [wanted, unwanted] = [holds(includes), holds(excludes)];
    return (
      wanted.arch !== false &&
      wanted.caps?.includes(false) !== true &&
      wanted.kernel !== false &&
      !unwanted.arch &&
      !unwanted.caps?.includes(true) &&
      !unwanted.kernel
    );
  };
  const { defaultErrnoRet, flags, listenerPath, listenerMetadata } = profile;
  return {
    defaultAction,
    ...given({ defaultErrnoRet, flags, listenerPath, listenerMetadata }),
    architectures:
      mapped === undefined
        ? architectures
        : [mapped.architecture, ...(mapped.subArchitectures ?? [])],
    syscalls: syscalls.filter(applies).map(({ name, names = [], action, errnoRet, args }) => {
      if (name && names.length > 0) {
        throw refused(
          "both 'name' and 'names' are specified in the seccomp profile, use either 'name' or 'names'",
        );
      }
      return { names: name ? [name] : names, action, ...given({ errnoRet, args }) };
    }),
  };
}

function decode(text: string): Profile {
  try {
    const profile: unknown = JSON.parse(text);
    if (typeof profile === 'object' && profile !== null) return profile as Profile;
  } catch (error) {
    throw refused(`Decoding seccomp profile failed: ${messageOf(error)}`);
  }
  throw refused('Decoding seccomp profile failed: expected an object');
}

type Given<T> = { [K in keyof T]?: Exclude<T[K], undefined> };

/** Without the fields that are undefined. */
function given<T extends object>(fields: T): Given<T> {
  const entries = Object.entries(fields).filter(([, value]) => value !== undefined);
  return Object.fromEntries(entries) as Given<T>;
}

/** By the first two numbers of a version. */
function refused(message: string): ShoalError {
  return new ShoalError('invalid-argument', message);
}
