import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import test from 'ava';

const SYSTEMD = fileURLToPath(new URL('../../deploy/systemd/', import.meta.url));
const unitFor = (root: string) =>
  execFileSync('sh', [`${SYSTEMD}unit.sh`, root], { encoding: 'utf8' });
const entryOf = (unit: string, key: string) => new RegExp(`^${key}=(.*)$`, 'm').exec(unit)?.[1];

test("the systemd unit starts shoald from its installation directory with the template's flags", (t) => {
  const template = readFileSync(`${SYSTEMD}shoald.service`, 'utf8');
  const unit = unitFor('/usr/lib/node_modules/shoal');
  const flags = entryOf(template, 'ExecStart')?.replace(/^\S+/, '');
  t.is(entryOf(unit, 'ExecStart'), `/usr/lib/node_modules/shoal/deploy/shoald${flags}`);
  t.is(entryOf(unit, 'RequiresMountsFor'), '/usr/lib/node_modules/shoal');
  for (const line of template.split('\n').filter((text) => /^(\[|\w+=[^/]*$)/.test(text))) {
    t.true(unit.includes(`${line}\n`), line);
  }
});

test('the installation directory can contain a space and a percent sign', (t) => {
  const unit = unitFor('/opt/my 5% & more/shoal');
  t.regex(entryOf(unit, 'ExecStart') ?? '', /^"\/opt\/my 5%% & more\/shoal\/deploy\/shoald" --/);
  t.is(entryOf(unit, 'RequiresMountsFor'), '"/opt/my 5%% & more/shoal"');
});
