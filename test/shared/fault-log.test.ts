import test from 'ava';
import { FaultLog } from '../../shared/fault-log.ts';
import { type Log, silentLog } from '../../shared/log.ts';

test('FaultLog logs an error once, and again after another error or a success', (t) => {
  const lines: string[] = [];
  const log: Log = {
    ...silentLog,
    warn: (message, fields) => lines.push(`${message}: ${fields?.error}`),
  };
  const fault = new FaultLog(log, 'cannot send');
  for (const text of ['a', 'a', 'b', 'b']) fault.failed(new Error(text));
  t.is(fault.current, 'b');
  fault.succeeded();
  t.is(fault.current, undefined);
  fault.failed(new Error('b'));
  t.deepEqual(lines, ['cannot send: a', 'cannot send: b', 'cannot send: b']);
});
