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
  readonly #byProfile = new Map<string, string | undefined>();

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
      const [oldest = ''] = this.#byProfile.keys();
      if (this.#byProfile.size >= MAX_CACHED) this.#byProfile.delete(oldest);
      const program = compileSeccomp(seccomp, this.#native);
      this.#byProfile.set(key, program && Buffer.from(program).toString('base64'));
    }
    const filter = this.#byProfile.get(key);
    if (filter === undefined) return spec;
    return { ...spec, annotations: { ...spec.annotations, [ANNOTATION]: filter } };
  }
}
