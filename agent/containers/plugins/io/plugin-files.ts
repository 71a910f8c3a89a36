import { access, chown, mkdir, readdir, readFile, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { createDirectory, removeDurably } from '../../../../shared/io/disk-sync.ts';
import { replaceFile } from '../../../../shared/io/replace-file.ts';
import { runChecked } from '../../../../shared/io/run-program.ts';
import { readStateFile } from '../../../../shared/io/state-file.ts';
import { isBoolean, isString, objectWith, recordOf } from '../../../../shared/json/shape.ts';
import { mountPoints } from '../../../../shared/linux/mountinfo.ts';
import type { Log } from '../../../../shared/log.ts';
import { isDeadFuseMount } from '../../../host/disk/io/mount-probe.ts';
import { parsePluginConfig } from '../config.ts';
import { DOCKER_PLUGINS, isDockerPlugins, type PluginPaths } from '../container-config.ts';
import type { Plugin, PluginRecord } from '../types.ts';

const RECORD = objectWith({
  id: isString,
  name: isString,
  reference: isString,
  enabled: isBoolean,
  content: isString,
  manifestDigest: isString,
  settings: recordOf(isString),
});
const RECORD_FILE = 'plugin.json';
const PROPAGATED = 'propagated-mount';
const SHARED_STATE = 'plugin-state';
const COMMAND = { timeoutMs: 10_000 };

/**
 * Stores each plugin in `<directory>/<id>/`. plugin.json is written last and removed first, so a directory without it
 * is the remainder of an interrupted operation. Commands that touch a plugin's mounts run in child processes, because
 * a FUSE mount can block forever.
 */
export class PluginFiles {
  readonly #directory: string;
  readonly #runDir: string;

  constructor(directory: string, runDir: string) {
    this.#directory = directory;
    this.#runDir = runDir;
  }

  /** Returns the installed plugins and removes the files of interrupted operations. Damaged plugins are left alone. */
  async load(log: Log): Promise<PluginRecord[]> {
    await createDirectory(this.#directory, 0o700);
    const records: PluginRecord[] = [];
    for (const id of await readdir(this.#directory)) {
      try {
        const home = join(this.#directory, id);
        // The directory can contain mounted volumes, so the user must not delete it recursively.
        const remedy = 'remove only this file, restart shoald and install the plugin again';
        const record = await readStateFile<PluginRecord>(join(home, RECORD_FILE), RECORD, remedy);
        if (record === undefined) {
          await this.remove(id);
          continue;
        }
        records.push({ ...record, config: parsePluginConfig(JSON.stringify(record.config)) });
        for (const name of await readdir(home)) {
          if (![RECORD_FILE, PROPAGATED, record.content].includes(name)) {
            await this.removeContent(id, name);
          }
        }
      } catch (error) {
        log.error('cannot load a plugin', { plugin: id, error: messageOf(error) });
      }
    }
    return records;
  }

  contentPath(id: string, content: string): string {
    return join(this.#directory, id, content);
  }

  paths({ id, content }: PluginRecord): PluginPaths {
    return {
      rootfs: join(this.contentPath(id, content), 'rootfs'),
      propagated: join(this.#directory, id, PROPAGATED),
      sockets: join(this.#runPath(id), 's'),
      logging: join(this.#runPath(id), 'logging'),
    };
  }

  save({ id, name, reference, enabled, content, manifestDigest, config, settings }: PluginRecord) {
    const record = { id, name, reference, enabled, content, manifestDigest, config, settings };
    return replaceFile(join(this.#directory, id, RECORD_FILE), JSON.stringify(record));
  }

  /**
   * Returns the directory that a plugin gets when it mounts Docker's plugin directory. That directory is used if it exists,
   * because it can have the state from before a migration. Otherwise, a substitute is created and used from then on.
   */
  async dockerPluginsPath({ effective }: Plugin): Promise<string> {
    const own = join(dirname(this.#directory), SHARED_STATE);
    if (!effective.Mounts?.some(isDockerPlugins)) return own;
    if (!(await exists(own)) && (await exists(DOCKER_PLUGINS))) return DOCKER_PLUGINS;
    await createDirectory(own, 0o700);
    return own;
  }

  /** Creates the directories that a plugin mounts, and removes the socket and FIFOs of its previous process. */
  async prepare(record: PluginRecord): Promise<void> {
    const { sockets, logging, propagated } = this.paths(record);
    const { User, PropagatedMount } = record.config;
    await mkdir(this.#runDir, { recursive: true, mode: 0o700 });
    await rm(this.#runPath(record.id), { recursive: true, force: true });
    for (const path of [sockets, logging, propagated]) {
      await createDirectory(path, 0o755);
      await chown(path, User.UID ?? 0, User.GID ?? 0);
    }
    if (PropagatedMount === '') return;
    const real = await realPath(propagated);
    if (!(await mountsIn(real)).includes(real))
      await runChecked('mount', ['--bind', real, real], COMMAND);
    await runChecked('mount', ['--make-rshared', real], COMMAND);
  }

  /** Detaches the FUSE mounts of an exited process. Other mounts still work, and the next process can expect them. */
  async detachDeadMounts(record: PluginRecord): Promise<void> {
    const real = await realPath(this.paths(record).propagated);
    await detach(real, async (path) => path !== real && (await isDeadFuseMount(path)));
  }

  /** Detaches everything below the propagated mount, as dockerd does. Running containers keep their own mounts. */
  async detachMounts(record: PluginRecord): Promise<void> {
    const real = await realPath(this.paths(record).propagated);
    await detach(real, async (path) => path !== real);
  }

  /** Reports whether the plugin has mounted anything below its propagated mount. */
  async hasMounts(record: PluginRecord): Promise<boolean> {
    const real = await realPath(this.paths(record).propagated);
    return (await mountsIn(real)).some((path) => path !== real);
  }

  /** Makes the removal of a plugin durable. Call `remove` afterwards. */
  forget(id: string): Promise<void> {
    return removeDurably(join(this.#directory, id, RECORD_FILE));
  }

  async remove(id: string): Promise<void> {
    await removeUnmounted(join(this.#directory, id));
    await rm(this.#runPath(id), { recursive: true, force: true });
  }

  removeContent(id: string, content: string): Promise<void> {
    return removeUnmounted(this.contentPath(id, content));
  }

  /** Uses the short ID, because the path of a socket has at most 107 bytes. */
  #runPath(id: string): string {
    return join(this.#runDir, id.slice(0, 12));
  }
}

/** Resolves the symbolic links in a path, whose last components need not exist. */
export async function realPath(path: string): Promise<string> {
  return (await runChecked('realpath', ['--canonicalize-missing', '--', path], COMMAND)).slice(
    0,
    -1,
  );
}

async function mountsIn(directory: string): Promise<string[]> {
  const all = mountPoints(await readFile('/proc/self/mountinfo', 'utf8'));
  return all.filter((path) => `${path}/`.startsWith(`${directory}/`));
}

/** Deletes a directory after it has detached all mounts in it, so that the files of volumes are never deleted. */
async function removeUnmounted(directory: string): Promise<void> {
  await detach(await realPath(directory), async () => true);
  await removeDurably(directory);
}

/** Detaches the chosen mounts in a directory, whose path must have no symbolic links. */
async function detach(
  directory: string,
  isChosen: (path: string) => Promise<boolean>,
): Promise<void> {
  let failure = '';
  for (const path of (await mountsIn(directory)).reverse()) {
    if (!(await isChosen(path))) continue;
    // One unmount can propagate to other entries of the list, so only the final check decides.
    await runChecked('umount', ['--lazy', '--no-canonicalize', path], COMMAND).catch(
      (error: unknown) => {
        failure = messageOf(error);
      },
    );
  }
  for (const left of await mountsIn(directory)) {
    if (!(await isChosen(left))) continue;
    throw new ShoalError('failed-precondition', `cannot unmount ${left}: ${failure}`);
  }
}

function exists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}
