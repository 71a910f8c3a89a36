import test from 'ava';
import { envOfFile } from '../../../../shared/project/compose/env-file.ts';

test('env file lines are parsed as docker parses them', (t) => {
  const text = '# mine\n\nA=1\n  B=two words \nC="quoted"\nD=x=y\nE=\nHOME\nNOT_SET\n';
  t.deepEqual(envOfFile(text, { HOME: '/root' }), [
    'A=1',
    'B=two words ',
    'C="quoted"',
    'D=x=y',
    'E=',
    'HOME=/root',
  ]);
});

test('an invalid env file line is rejected with its line number', (t) => {
  t.throws(() => envOfFile('A=1\nexport B=2\n', {}), { message: /^line 2: "export B" is not/ });
  t.throws(() => envOfFile('=1', {}), { message: /^line 1/ });
});
