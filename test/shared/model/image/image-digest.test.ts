import test from 'ava';
import { isSameImageName } from '../../../../shared/model/image/image-digest.ts';

for (const [a, b, isSame] of [
  ['docker.io/library/web', 'web:latest', true],
  ['library/web:1', 'web:1', true],
  ['index.docker.io/team/web:1', 'team/web:1', true],
  ['library/team/web:1', 'team/web:1', false],
  ['registry.example/library/web:1', 'web:1', false],
  ['web:1', 'web:2', false],
] as const) {
  test(`${a} is ${isSame ? '' : 'not '}the image ${b}`, (t) => t.is(isSameImageName(a, b), isSame));
}
