// Reads each project of the table of mistakes that needs no cluster.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { readProject } from '../../../cli/project/io/read-project.ts';
import { isShoalError } from '../../../shared/errors.ts';
import { noteText } from '../../../shared/project/compose/check.ts';
import { readStack } from '../../../shared/project/compose/stack.ts';
import { filesOf, MISTAKES } from '../../e2e/tables/mistakes.ts';

async function read(path: string): Promise<Readonly<{ code: number; output: string }>> {
  try {
    const { tree, reading, notes } = (await readProject([path], [])).load();
    reading(() => readStack(tree, 'shop'));
    return { code: 0, output: notes.map(noteText).join('\n') };
  } catch (error) {
    if (!isShoalError(error)) throw error;
    return { code: 1, output: error.message };
  }
}

for (const mistake of MISTAKES.filter(({ isLocal }) => isLocal)) {
  test(`a project with ${mistake.title} reports the cause and the fix`, async (t) => {
    const directory = await mkdtemp(join(tmpdir(), 'shoal-mistake-'));
    t.teardown(() => rm(directory, { recursive: true }));
    for (const [name, content] of Object.entries(filesOf(mistake.service, mistake)))
      await writeFile(join(directory, name), content);
    const { code, output } = await read(join(directory, 'compose.yaml'));
    t.is(code, mistake.code, output);
    t.regex(output, mistake.cause);
    t.regex(output, mistake.fix);
  });
}
