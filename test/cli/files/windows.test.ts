import test from 'ava';
import { linkFromWindows, modeFromWindows, windowsComponents } from '../../../cli/files/windows.ts';

test('modeFromWindows() makes files executable, and not writable by others', (t) => {
  t.deepEqual([0o100666, 0o100444, 0o40666].map(modeFromWindows), [0o755, 0o555, 0o755]);
});

test('linkFromWindows() keeps relative targets relative and absolute targets absolute', (t) => {
  t.deepEqual(['..\\a\\b', 'C:\\a'].map(linkFromWindows), ['../a/b', '/c/a']);
});

test('windowsComponents() splits valid names', (t) => {
  t.deepEqual(windowsComponents('./www//.well-known/console.log'), [
    'www',
    '.well-known',
    'console.log',
  ]);
  t.deepEqual(windowsComponents('./'), []);
});

test('windowsComponents() rejects names that leave the directory or that Windows reserves', (t) => {
  const names = [
    '../a',
    'a/../../b',
    '..\\a',
    'C:/a',
    'a:stream',
    'a.',
    'a ',
    'a?',
    'a\nb',
    'a/NUL',
    'com1.txt',
  ];
  for (const name of names) t.is(windowsComponents(name), undefined, name);
});
