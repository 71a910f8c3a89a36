import test from 'ava';
import { decodeInputs } from '../../../manager/autoscaler/recorded-inputs.ts';
import { askAndKeep, cpu, requests } from './support/decisions.ts';

test('a task with two metrics takes fewer than 80 characters of the recorded input', (t) => {
  const lengthOf = (count: number) => {
    const spec = { metrics: [cpu(0.7), requests(100)] };
    const tasks = Array.from({ length: count }, () => 0.123456);
    return askAndKeep({ spec, replicas: 10, tasks }).inputJson.length;
  };
  const each = (lengthOf(30) - lengthOf(10)) / 20;
  t.true(each < 80, String(each));
});

for (const text of [
  '',
  'null',
  '3',
  '{"spec":{"metrics":[]}}',
  '{"input":{"tasks":[],"metrics":[]}}',
]) {
  test(`malformed recorded input is rejected: ${text}`, (t) => {
    t.is(decodeInputs(text), undefined);
  });
}
