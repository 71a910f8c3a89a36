import { Readable } from 'node:stream';
import { ShoalError } from '../../../../shared/errors.ts';
import { SYNC_DIRECTORIES } from '../../../../shared/io/coreutils.ts';
import { runCheckedOnPath, streamOnPath } from '../../../../shared/io/run-on-path.ts';

const STEP_TIMEOUT_MS = 600_000;

/** Sets `target` to the directory `$1` without symlinks, and `stage` to the staging directory of the copy `$2`. */
const PRELUDE = `set -e
${SYNC_DIRECTORIES}
target=$(realpath -m -- "$1")
parent=$(dirname -- "$target")
stage=$parent/.shoal-carry-$2
has_data() { [ -e "$target" ] && { [ ! -d "$target" ] || [ -n "$(ls -A -- "$target")" ]; }; }
`;

/** A pass that was interrupted has no index, and starts again. */
const BEGIN = `[ -e "$stage/index" ] || rm -rf -- "$stage"
mkdir -p -- "$parent"
mkdir -p -m 700 -- "$stage"
mkdir -p -- "$stage/volume/_data"
printf %s "$stage"`;

/** The file `finished` precedes the renames, so that a repeated call can complete them. `$3` is the suffix for other data. */
const PLACE = `: > "$stage/finished"
sync_directories "$stage" "$parent"
[ -e "$stage/volume/_data" ] || exit 0
if has_data; then
  aside=$target$3 attempt=1
  while [ -e "$aside" ]; do attempt=$((attempt + 1)); aside=$target$3-$attempt; done
  mv -T -- "$target" "$aside"
fi
mv -T -- "$stage/volume/_data" "$target"
sync_directories "$parent" "$stage/volume"`;

/** Stages the copy for a directory of the host beside that directory, so that one rename puts the copy in place. */
export class StagedDirectory {
  readonly #path: string;
  readonly #copyId: string;

  constructor(path: string, copyId: string) {
    if (!/^\w*$/.test(copyId))
      throw new ShoalError('invalid-argument', `invalid copy id "${copyId}"`);
    this.#path = path;
    this.#copyId = copyId;
  }

  /** Reports whether the path exists, and is not an empty directory. */
  async hasData(signal: AbortSignal): Promise<boolean> {
    return (await this.#run('! has_data || echo yes', signal)) !== '';
  }

  /** Reports whether `place` has begun. */
  async isFinished(signal: AbortSignal): Promise<boolean> {
    return (await this.#run('[ ! -e "$stage/finished" ] || echo yes', signal)) !== '';
  }

  /** Creates the staging directory if necessary, and returns its path. */
  begin(signal: AbortSignal): Promise<string> {
    return this.#run(BEGIN, signal);
  }

  openIndex(stage: string, signal: AbortSignal): Readable {
    const options = { stallMs: STEP_TIMEOUT_MS, signal };
    return Readable.from(streamOnPath(this.#path, 'cat', [`${stage}/index`], options));
  }

  /** Puts the complete copy in place. If the path has data, it first gets `suffix` appended to its name. */
  async place(suffix: string, signal: AbortSignal): Promise<void> {
    await this.#run(PLACE, signal, suffix);
  }

  async discard(signal: AbortSignal): Promise<void> {
    await this.#run('rm -f -- "$stage/index" "$stage/finished"; rm -rf -- "$stage"', signal);
  }

  #run(script: string, signal: AbortSignal, suffix = ''): Promise<string> {
    const args = ['-c', PRELUDE + script, 'sh', this.#path, this.#copyId, suffix];
    const options = { timeoutMs: STEP_TIMEOUT_MS, killsGroup: true, signal };
    return runCheckedOnPath(this.#path, 'sh', args, options);
  }
}
