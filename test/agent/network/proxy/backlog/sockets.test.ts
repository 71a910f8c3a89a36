import test from 'ava';
import { backlogOf } from '../../../../../agent/network/proxy/backlog/sockets.ts';

const listener = (port: number, queued: number) => ({
  isListener: true,
  port,
  queued,
  isAccepted: true,
  isLoopback: false,
});
const connection = (port: number, isLoopback: boolean) => ({
  ...listener(port, 500),
  isListener: false,
  isLoopback,
});

test('backlogOf() ignores the clients of other ports, and unread responses', (t) => {
  const tcp = [
    listener(80, 2),
    listener(9100, 50),
    connection(9100, false),
    connection(40_000, true),
  ];
  t.is(backlogOf(80, tcp, [{ isListener: false, hasName: false, queued: 500 }]), 2);
});
