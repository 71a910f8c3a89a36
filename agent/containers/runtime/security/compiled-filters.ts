import { lruCache } from '../../../../shared/lru-cache.ts';
import type { OciSpec } from '../spec/oci.ts';
import { compileSeccomp } from './seccomp-bpf.ts';
import { BY_ARCHITECTURE } from './seccomp-table.ts';

/** crun loads the BPF program in this annotation instead of compiling the profile. runc ignores the annotation. */
const ANNOTATION = 'run.oci.seccomp_bpf_data';
const MAX_CACHED = 32;

/**
 * Compiles seccomp profiles to BPF programs for crun. The programs are cached in memory only, so one Shoal version
 * never uses a program that another version compiled.
 */
export class CompiledFilters {
  readonly #native: string;
  /** An empty string stands for a profile that cannot be compiled. */
  readonly #byProfile = lruCache<string>(MAX_CACHED);

  /** `architecture` is Node's name of the host's architecture. */
  constructor(architecture: string) {
    this.#native = BY_ARCHITECTURE[architecture]?.architectures[0] ?? '';
  }

  /** Returns the OCI spec with its compiled seccomp profile added as an annotation. */
  applyTo(spec: OciSpec): OciSpec {
    const { seccomp } = spec.linux;
    if (seccomp === undefined) return spec;
    const key = JSON.stringify(seccomp);
    if (!this.#byProfile.has(key)) {
      const program = compileSeccomp(seccomp, this.#native);
      this.#byProfile.set(key, Buffer.from(program ?? []).toString('base64'));
    }
    const filter = this.#byProfile.get(key);
    if (!filter) return spec;
    return { ...spec, annotations: { ...spec.annotations, [ANNOTATION]: filter } };
  }
}
