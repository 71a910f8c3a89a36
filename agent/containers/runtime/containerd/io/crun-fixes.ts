import { existsSync, lchownSync, lstatSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { replaceFileSync } from '../../../../../shared/io/replace-file.ts';
import { readTextOrEmpty } from '../../../../host/process/io/processes.ts';
import { type OciSpec, ociJson } from '../../spec/oci.ts';

// Workarounds for crun 1.8 (Debian 12) that cannot be done in its wrapper, `native/wrappers/crun.c`. They do not affect
// other runtimes.

const NULL_DEVICE = 0x103;
/** crun's copy of a container's specification. runc has no such file. */
const SAVED_SPEC = 'config.json';

/** Reports whether crun runs the container with this state directory. */
export function isRunByCrun(directory: string): boolean {
  return existsSync(join(directory, SAVED_SPEC));
}

/**
 * Corrects two crun side effects after a container's init process is created and before its program runs. crun makes
 * the container's user the owner of /dev/null, so root ownership is restored. If crun ran without Shoal's wrapper, the
 * process also inherited the OOM score of its shim, so the configured score is set.
 */
export function correctFirstProcess(pid: number, oomScoreAdj: number): void {
  const path = `/proc/${pid}/root/dev/null`;
  const device = lstatSync(path, { throwIfNoEntry: false });
  if (device?.isCharacterDevice() && device.rdev === NULL_DEVICE && device.uid + device.gid > 0) {
    lchownSync(path, 0, 0);
  }
  const score = `/proc/${pid}/oom_score_adj`;
  if (Number(readTextOrEmpty(score)) !== oomScoreAdj) writeFileSync(score, String(oomScoreAdj));
}

/**
 * Sets the user that will own the terminal of the next exec. crun ignores the exec's user for this, and takes the owner
 * from its saved copy of the container's OCI spec. This function edits that copy, which is safe because crun reads the
 * field for nothing else after the start. `directory` is crun's state directory for the container.
 */
export function setTerminalOwner(directory: string, uid: number): void {
  const path = join(directory, SAVED_SPEC);
  const text = readTextOrEmpty(path);
  if (text === '') return;
  const spec = JSON.parse(text) as OciSpec;
  if (spec.process.user.uid === uid) return;
  const process = { ...spec.process, user: { ...spec.process.user, uid } };
  replaceFileSync(path, ociJson({ ...spec, process }));
}
