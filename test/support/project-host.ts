// Runs the commands on projects in the test's own process, with the real control plane. Tests that use it must be serial.

import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readCommandLine } from '../../cli/command-line/io/command-line.ts';
import { COMMANDS } from '../../cli/commands/all.ts';
import { Engine } from '../../cli/engine/io/engine.ts';
import { messageOf } from '../../shared/errors.ts';
import { EngineHost } from './engine-host.ts';

type Files = Readonly<Record<string, string | Buffer>>;

export const DEPLOY = 'deploy --resolve-image never';

export class ProjectHost {
  readonly host: EngineHost;
  readonly engine: Engine;
  #clones = 0;

  private constructor(host: EngineHost) {
    this.host = host;
    this.engine = new Engine(`unix://${host.socketPath}`);
  }

  static async start(): Promise<ProjectHost> {
    const host = await EngineHost.start();
    process.env.DOCKER_CONFIG = host.folder;
    return new ProjectHost(host);
  }

  /** Creates a Git clone that tracks `committed`, and returns its directory. */
  clone(committed: Files, untracked: Files = {}): string {
    const directory = join(this.host.folder, `clone-${this.#clones++}`);
    mkdirSync(directory);
    for (const [name, data] of Object.entries({ ...committed, ...untracked }))
      writeFileSync(join(directory, name), data);
    execFileSync('git', ['init', '-q'], { cwd: directory, stdio: 'ignore' });
    execFileSync('git', ['add', '-f', '--', ...Object.keys(committed)], { cwd: directory });
    const author = ['-c', 'user.name=Test', '-c', 'user.email=test@example.com'];
    execFileSync('git', [...author, 'commit', '-q', '-m', 'Add the project'], { cwd: directory });
    return directory;
  }

  /** Runs a command, and returns all of its output. `DIR` stands for the project's directory. */
  async shoal(directory: string, line: string): Promise<string> {
    const words = `${line}${directory && ' -c DIR/compose.yaml'}`.replaceAll('DIR', directory);
    const request = readCommandLine(words.split(' '), COMMANDS);
    if (request.kind === 'print') return request.text;
    let output = '';
    const streams = [process.stdout, process.stderr];
    for (const stream of streams)
      stream.write = (text: unknown) => {
        output += String(text);
        return true;
      };
    try {
      await request.command.run({ ...request, engine: this.engine });
      return output;
    } catch (error) {
      return `${output}FAILED: ${messageOf(error)}`;
    } finally {
      for (const stream of streams) Reflect.deleteProperty(stream, 'write');
    }
  }

  containerOf(service: string) {
    return this.host.store.byName('service', service)?.spec?.task?.container;
  }

  /** Returns the variables that the tasks of a service get. */
  environmentOf(service: string): Record<string, string> {
    return Object.fromEntries(
      (this.containerOf(service)?.env ?? []).map((one) => one.split(/=(.*)/s)),
    );
  }
}
