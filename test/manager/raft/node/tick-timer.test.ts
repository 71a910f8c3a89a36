import test from 'ava';
import { TickTimer } from '../../../../manager/raft/node/tick-timer.ts';

const TICK_MS = 100;

/** A fixture whose timers fire only in `pass`, so that they can fire late. */
class World {
  nowMs = 0;
  dueTick = 1;
  #due: { atMs: number; fn: () => void } | undefined;
  wakes = 0;
  readonly events: string[] = [];
  readonly timer = new TickTimer(
    {
      now: () => this.nowMs,
      monotonicMs: () => this.nowMs,
      after: (delayMs, fn) => {
        const timer = { atMs: this.nowMs + delayMs, fn };
        this.#due = timer;
        return {
          cancel: () => {
            if (this.#due === timer) this.#due = undefined;
          },
        };
      },
    },
    TICK_MS,
    3,
    {
      dueTick: () => this.dueTick,
      tick: () => this.events.push(`tick ${this.nowMs}`),
      stalled: () => this.events.push(`stalled ${this.nowMs}`),
    },
  );
  /** Advances the time, and then fires all timers that are due. */
  pass(ms: number): void {
    this.nowMs += ms;
    for (let due = this.#due; due !== undefined && due.atMs <= this.nowMs; due = this.#due) {
      this.#due = undefined;
      this.wakes++;
      due.fn();
    }
  }
}

test('ticks follow a fixed schedule, so a late tick does not delay later ones', (t) => {
  const world = new World();
  world.timer.start();
  for (const ms of [100, 110, 90, 100]) world.pass(ms);
  t.deepEqual(world.events, ['tick 100', 'tick 210', 'tick 300', 'tick 400']);
});

test('missed ticks are not replayed, and the stall is reported first', (t) => {
  const world = new World();
  world.timer.start();
  world.pass(100);
  world.pass(1_050);
  t.deepEqual(world.events, ['tick 100', 'stalled 1150', 'tick 1150']);
  world.pass(99);
  t.is(world.events.length, 3);
  world.pass(1);
  t.is(world.events.at(-1), 'tick 1250');
});

test('input that arrives after a pause triggers the stall report before the next tick', (t) => {
  const world = new World();
  world.timer.start();
  world.nowMs = 120;
  world.timer.catchUp();
  t.deepEqual(world.events, [], 'late by less than a lease has to spare');
  world.nowMs = 130;
  world.timer.catchUp();
  t.deepEqual(world.events, ['stalled 130']);
});

test('a stopped timer does not tick', (t) => {
  const world = new World();
  world.timer.start();
  world.timer.stop();
  world.pass(1_000);
  t.deepEqual(world.events, []);
});

test('the thread sleeps until a tick is due, then delivers the skipped ticks together', (t) => {
  const world = new World();
  world.dueTick = 3;
  world.timer.start();
  for (const ms of [100, 100, 99]) world.pass(ms);
  t.deepEqual(world.events, []);
  world.pass(1);
  t.deepEqual(world.events, ['tick 300', 'tick 300', 'tick 300']);
});

test('catchUp() delivers elapsed ticks, but leaves the due tick to the timer', (t) => {
  const world = new World();
  world.dueTick = 3;
  world.timer.start();
  world.nowMs = 250;
  world.timer.catchUp();
  world.timer.catchUp();
  t.deepEqual(world.events, ['tick 250', 'tick 250']);
  world.nowMs = 310;
  world.timer.catchUp();
  t.is(world.events.length, 2);
  world.pass(0);
  t.deepEqual(world.events.slice(2), ['tick 310']);
});

test('the timer wakes up earlier when a tick becomes due earlier', (t) => {
  const world = new World();
  world.dueTick = 15;
  world.timer.start();
  world.nowMs = 230;
  world.timer.catchUp();
  world.dueTick = 1;
  world.timer.settle();
  world.pass(69);
  t.is(world.events.length, 2);
  world.pass(1);
  t.deepEqual(world.events.slice(2), ['tick 300']);
});

test('an overrun sleep delivers at most one heartbeat interval of ticks', (t) => {
  const world = new World();
  world.dueTick = 15;
  world.timer.start();
  world.pass(1_700);
  t.deepEqual(world.events, ['stalled 1700', 'tick 1700', 'tick 1700', 'tick 1700']);
  world.dueTick = 1;
  world.timer.settle();
  world.pass(100);
  t.is(world.events.at(-1), 'tick 1800');
});

test('a follower in contact with its leader is not woken to count ticks', (t) => {
  const world = new World();
  world.dueTick = 10;
  world.timer.start();
  for (let beat = 0; beat < 20; beat++) {
    world.nowMs += 300;
    world.timer.catchUp();
    world.timer.settle();
  }
  t.is(world.wakes, 0);
  t.is(world.events.length, 60);
});
