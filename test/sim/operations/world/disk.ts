import {
  CopyStart,
  type LocalVolumeUse,
  type VolumeOrigin,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  isAnonymousVolumeName,
  isBindVolumeName,
} from '../../../../shared/model/volume/derived-volumes.ts';

/** Every host mounts a file server here. */
export const FILE_SERVER = '/mnt/nfs';

/** `lastWrite` identifies the newest write that the copy contains. It is 0 for an empty copy. */
type Copy = { id: string; lastWrite: number; movedTo: string; origin?: VolumeOrigin };

/** The local volumes, host paths and images of a host, with the agent's rules for copies. */
export class Disk {
  /** By the name of the volume, or by the host path. */
  readonly volumes = new Map<string, Copy>();
  /** By `NAME/ID`. */
  readonly staged = new Map<string, { lastWrite: number; isFinished: boolean }>();
  readonly setAside: Copy[] = [];
  /** The names of the volumes that have only shipped files. */
  readonly unwritten = new Set<string>();
  readonly images = new Set<string>();
  /** Every other path exists. */
  readonly missingPaths = new Set<string>();
  freeBytes = 1000;
  /** Whether the agent checks which volumes of binds and images are written. */
  checksWrites = false;

  readonly #serials = new Map<Copy, number>();

  /** Returns a number that identifies a copy, as its creation time does on a real node. */
  serialOf(copy: Copy): number {
    if (!this.#serials.has(copy)) this.#serials.set(copy, this.#serials.size + 1);
    return this.#serials.get(copy) ?? 0;
  }

  /** Reports whether a volume or the source of a bind exists. */
  has(source: string): boolean {
    return source.startsWith('/') ? !this.missingPaths.has(source) : this.volumes.has(source);
  }

  /** Returns the copy of a volume, or of a host path. A path is empty at its first use. */
  open(name: string): Copy | undefined {
    if (name.startsWith('/') && !this.volumes.has(name)) this.put(name, 0);
    return this.volumes.get(name);
  }

  isChecked(name: string): boolean {
    return this.checksWrites && (isBindVolumeName(name) || isAnonymousVolumeName(name));
  }

  isUnwritten(name: string): boolean {
    const isEmpty = this.isChecked(name) && this.volumes.get(name)?.lastWrite === 0;
    return isEmpty || this.unwritten.has(name);
  }

  /** Stores a volume without a copy id, as a restore or a standalone container does. */
  put(volume: string, lastWrite: number): void {
    this.#replace(volume, { id: '', lastWrite, movedTo: '' });
  }

  activate(volume: string, id: string): void {
    const staged = this.staged.get(`${volume}/${id}`);
    if (!staged?.isFinished) return;
    this.#replace(volume, { id, lastWrite: staged.lastWrite, movedTo: '' });
    this.staged.delete(`${volume}/${id}`);
  }

  /** Provides the copy that a task names. Returns false if the host has another copy that it must not replace. */
  prepare({ name, copyId: id, start, mustExist }: LocalVolumeUse): boolean {
    this.activate(name, id);
    const copy = this.volumes.get(name);
    if (copy?.id === id) return copy.movedTo === '';
    if (copy === undefined && mustExist) return false;
    const isOutdated = copy !== undefined && copy.movedTo !== '';
    if (!copy || start === CopyStart.EMPTY || (start === CopyStart.REUSE && isOutdated)) {
      this.#replace(name, { id, lastWrite: 0, movedTo: '' });
    } else if (start === CopyStart.KEEP && (isOutdated || copy.id !== '')) return false;
    else Object.assign(copy, { id, movedTo: '' });
    return true;
  }

  /** Returns why an existing container must not start again with a volume. Unlike `prepare`, it changes nothing. */
  restartProblem(name: string, uses: readonly LocalVolumeUse[] = []): string | undefined {
    const copy = this.volumes.get(name);
    const use = uses.find((one) => one.name === name);
    if (copy === undefined) return `volume ${name} was removed or set aside`;
    if (copy.movedTo !== '') return `volume ${name} is outdated`;
    const isReplaced = use !== undefined && copy.id !== '' && copy.id !== use.copyId;
    return isReplaced ? `volume ${name} was replaced by another copy` : undefined;
  }

  #replace(name: string, copy: Copy): void {
    const present = this.volumes.get(name);
    if (present !== undefined) this.setAside.push(present);
    this.volumes.set(name, copy);
  }
}
