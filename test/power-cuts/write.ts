import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Random } from '../../shared/random.ts';
import { sha256 } from '../support/fake-registry.ts';
import type { PowerCutHost } from './host.ts';

/** Verifies the result of a write after the reboot, and removes what the write created. Throws if something was lost. */
export type Check = () => Promise<unknown>;

/** One kind of acknowledged write. Its last request is the one that the power cut follows. */
export type Write = (context: WriteContext) => Promise<Check>;

export type WriteContext = Readonly<{
  host: PowerCutHost;
  docker: PowerCutHost['docker'];
  random: Random;
  /** A name that no other write of the run uses. */
  name: string;
  /** A directory with random files below `data/`. */
  directory: string;
  /** The path of one of those files. */
  file: string;
  /** The output of CHECKSUM for those files. */
  checksum: string;
}>;

/** A command that prints one checksum of all files in /data. */
export const CHECKSUM = ['sh', '-c', 'cat /data/* | sha256sum'] as const;

export function writeContext(host: PowerCutHost, name: string, random: Random): WriteContext {
  const directory = join(host.scratch, name);
  mkdirSync(join(directory, 'data'), { recursive: true });
  // Small and large trees are synced in different ways.
  const count = random.next() < 0.5 ? 3 : 100;
  const contents = Array.from({ length: count }, (_, index) => {
    const content = Buffer.from(random.bytes(1 + Math.floor(random.next() * 5_000))).toString(
      'hex',
    );
    writeFileSync(join(directory, 'data', String(100 + index)), content);
    return content;
  });
  const checksum = `${sha256(contents.join('')).slice('sha256:'.length)}  -`;
  const file = join(directory, 'data', '100');
  return { host, docker: host.docker.bind(host), random, name, directory, file, checksum };
}

/** Asserts that a container of `docker run ARGUMENTS` has the write's files in /data. */
export async function assertFiles({ docker, checksum }: WriteContext, args: string): Promise<void> {
  assert.equal(await docker(`run --rm --pull never --network none ${args}`, ...CHECKSUM), checksum);
}

/** Returns the check that an object of a type, such as `volume`, does not exist. */
export function isGone({ docker, name }: WriteContext, type: string): Check {
  return () => assert.rejects(docker(`${type} inspect ${name}`), /no such|not found/i);
}

/** Returns the check that a field of an object has a value. The check then removes the object. */
export function hasField(
  { docker, name }: WriteContext,
  type: string,
  field: string,
  value: string,
): Check {
  return async () => {
    assert.equal(await docker(`${type} inspect ${name} --format`, `{{${field}}}`), value);
    await docker(`${type} rm ${name}${type === 'container' ? ' --force' : ''}`);
  };
}
