// crun applies a container's ulimits to itself before it writes the seccomp filter and its own state to files. A small
// `fsize` limit therefore stays out of the OCI spec, and is set between the creation and the start of the process.
import type { ContainerConfig } from '../types.ts';

/** The limit while the OCI runtime creates the container. It is larger than any file that the runtime writes. */
const CREATION_BYTES = 1 << 20;

type Ulimit = ContainerConfig['ulimits'][number];

/** Returns the `fsize` limit if it is too small for the OCI runtime. */
export function deferredFileSize(ulimits: readonly Ulimit[]): Ulimit | undefined {
  return ulimits.find(({ name, soft, hard }) => {
    // The runtime reports a soft limit that exceeds the hard limit.
    const isValid = soft >= 0 && (hard < 0 || soft <= hard);
    return name === 'fsize' && isValid && soft < CREATION_BYTES;
  });
}

/** Returns the limits for the OCI spec of a container's first process. */
export function creationUlimits(ulimits: readonly Ulimit[]): readonly Ulimit[] {
  const deferred = deferredFileSize(ulimits);
  return ulimits.map((each) => {
    if (each !== deferred) return each;
    const hard = each.hard < 0 ? each.hard : Math.max(each.hard, CREATION_BYTES);
    return { ...each, soft: CREATION_BYTES, hard };
  });
}
