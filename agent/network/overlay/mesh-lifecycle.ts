import { VXLAN_OVERHEAD_BYTES } from '../model/encryption.ts';
import type { Mesh, MeshLoader } from '../model/mesh.ts';
import type { ViewIndex } from '../model/view-index.ts';
import type { HostSettings } from './plan.ts';

export type MeshLifecycleHooks = Readonly<{
  /** Requests a reconciliation round, which must call `apply`. */
  requestRound: () => void;
  /** Called when the mesh's links appear or disappear. */
  onLinksChange: () => void;
}>;

/** Loads and configures the mesh while the cluster uses it, and removes it afterwards. */
export class MeshLifecycle {
  readonly #loader: MeshLoader | undefined;
  readonly #hooks: MeshLifecycleHooks;
  readonly #listeners = new Set<() => void>();
  #mesh: Mesh | undefined;
  #isOutdated = false;

  constructor(loader: MeshLoader | undefined, hooks: MeshLifecycleHooks) {
    this.#loader = loader;
    this.#hooks = hooks;
  }

  /** Undefined in a cluster without the mesh. */
  get current(): Mesh | undefined {
    return this.#mesh;
  }

  /** Calls `listener` when the status of the mesh changes, and when the mesh is removed. */
  onChange(listener: () => void): void {
    this.#listeners.add(listener);
  }

  /** Makes the next `apply` configure the mesh again. */
  invalidate(): void {
    this.#isOutdated = true;
  }

  /** Sets up the mesh if the cluster uses it, and removes it otherwise. */
  async apply(settings: HostSettings, view: ViewIndex, verifying: boolean): Promise<void> {
    if (!verifying && !this.#isOutdated) return;
    this.#isOutdated = false;
    if (settings.meshPhase === undefined) return this.remove(verifying);
    if (this.#mesh === undefined) this.#hooks.onLinksChange();
    this.#mesh ??= await this.#open();
    await this.#mesh?.apply(
      { ...settings, mtu: settings.mtu + VXLAN_OVERHEAD_BYTES },
      view.hosts,
      verifying,
    );
  }

  /** With `findLeftovers`, also removes a mesh that a previous process has set up. */
  async remove(findLeftovers: boolean): Promise<void> {
    if (findLeftovers && this.#loader?.hasDevice()) this.#mesh ??= await this.#open();
    const mesh = this.#mesh;
    if (mesh === undefined) return;
    this.#mesh = undefined;
    this.#hooks.onLinksChange();
    this.#report();
    await mesh.remove();
  }

  async #open(): Promise<Mesh | undefined> {
    return this.#loader?.open({
      requestApply: () => {
        this.invalidate();
        this.#hooks.requestRound();
      },
      onChange: () => this.#report(),
    });
  }

  #report(): void {
    for (const listener of this.#listeners) listener();
  }
}
