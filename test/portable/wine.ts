import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  closeSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { Output } from '../e2e/support/cluster.ts';
import { TOOLS } from './files.ts';

const PROGRAMS = join(TOOLS, 'wine/usr/lib/wine');
const NODE_DIRECTORY = 'C:\\nodejs';

export type RunOptions = Readonly<{ cwd?: string; env?: NodeJS.ProcessEnv }>;

/** A temporary Windows installation with Node and npm. Paths are Windows paths on drive C. */
export class Wine {
  readonly #directory = mkdtempSync(join(tmpdir(), 'shoal-wine-'));
  readonly #env = {
    WINEPREFIX: join(this.#directory, 'prefix'),
    WINEDEBUG: '-all',
    // Wine would offer to download Mono and Gecko, and add entries to the desktop's menus.
    WINEDLLOVERRIDES: 'mscoree,mshtml,winemenubuilder.exe=',
    WINEPATH: `${NODE_DIRECTORY};C:\\bin`,
    LD_LIBRARY_PATH: join(TOOLS, 'wine/usr/lib/x86_64-linux-gnu'),
    LANG: 'C.UTF-8',
    HOME: this.#directory,
  };
  #runs = 0;

  async start(): Promise<void> {
    mkdirSync(this.#env.WINEPREFIX);
    // A persistent server keeps Wine's system processes running between commands.
    await this.#spawn('wineserver64', ['--persistent=600']);
    await this.run(['wineboot', '--init']);
    await this.run(['winecfg', '-v', 'win10']);
    this.copy(join(TOOLS, 'client-node/windows/bin/node.exe'), `${NODE_DIRECTORY}\\node.exe`);
    this.copy(join(TOOLS, 'client-node/npm'), `${NODE_DIRECTORY}\\node_modules\\npm`);
  }

  async stop(): Promise<void> {
    await this.#spawn('wineserver64', ['--kill']);
    await this.#spawn('wineserver64', ['--wait']);
    rmSync(this.#directory, { recursive: true, force: true });
  }

  /** Returns the path of a Windows file on this machine. */
  path(file: string): string {
    return join(this.#env.WINEPREFIX, 'drive_c', ...file.split('\\').slice(1));
  }

  copy(from: string, file: string): void {
    cpSync(from, this.path(file), { recursive: true });
  }

  write(directory: string, files: Readonly<Record<string, string>>): void {
    for (const [name, text] of Object.entries(files)) {
      const path = this.path(`${directory}\\${name}`);
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, text);
    }
  }

  read(file: string): string {
    return readFileSync(this.path(file), 'utf8');
  }

  run(command: readonly string[], options?: RunOptions): Promise<Output> {
    return this.#spawn('wine64', command, options);
  }

  /** The output goes to files, because Node cannot use a Unix pipe under Wine. */
  async #spawn(
    program: string,
    args: readonly string[],
    { cwd, env }: RunOptions = {},
  ): Promise<Output> {
    const base = join(this.#directory, String(++this.#runs));
    const stdio = ['in', 'out', 'err'].map((name) => openSync(`${base}.${name}`, 'w+'));
    const child = spawn(join(PROGRAMS, program), args, {
      cwd: cwd === undefined ? this.#directory : this.path(cwd),
      env: { ...this.#env, ...env },
      stdio,
    });
    for (const descriptor of stdio) closeSync(descriptor);
    const [code] = await once(child, 'exit');
    const text = (name: string) => readFileSync(`${base}.${name}`, 'utf8');
    return { code, stdout: text('out'), stderr: text('err') };
  }
}
