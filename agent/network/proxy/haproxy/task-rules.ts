// The rules that choose among the tasks of a route.

import type { RuleEffect } from './effect.ts';
import type { Layout } from './layout.ts';
import { field, found, has } from './rule-syntax.ts';

export const COOKIE = 'shoal-task';
export const SHARE_SCALE = 10_000;

export const STICKY: RuleEffect = {
  kind: 'rules',
  encode: ({ sticky }) => (sticky ? {} : undefined),
  rules: { task: cookieRules },
};

/** Reads the cookie of a sticky route. The backend's rules set it. */
function cookieRules(): string[] {
  return [
    // Clients send the cookie with the longest path first.
    `http-request set-var(txn.task) 'req.fhdr(cookie),regsub("^.*?${COOKIE}=(\\w*).*$","\\1")' if ${has('sticky')} ${found(`req.cook(${COOKIE})`)}`,
    `http-request set-var(txn.cookie) ${field('path')} if ${has('sticky')}`,
  ];
}

/** These rules set `sess.origin`, which is the client's address in the format of `ProxiedService.ownAddresses`. */
export const originRules = (layout: Layout) => [
  'tcp-request session set-var-fmt(sess.origin) %[src]',
  `tcp-request session set-var(sess.origin) src,map_ip(${layout.map('local-range')})`,
];

/** Moves a request of the route's own tasks to the backend without a limit. The page that has sent it already has a slot. */
export const ownTaskRule = (layout: Layout, condition = '') =>
  `http-request set-var(txn.backend) var(txn.backend),concat(/,sess.origin),map(${layout.map('own-tasks')})${condition && ` if ${condition}`}`;

/** Moves a WebSocket to its own backend, if the chosen backend has one. */
export const webSocketRule = (layout: Layout, condition = '') =>
  `http-request set-var(txn.backend) var(txn.backend),map(${layout.map('websockets')}) if { req.hdr(upgrade) -i websocket }${condition && ` ${condition}`}`;

/** Chooses between the canary and the other tasks. */
export function canaryRules(layout: Layout): string[] {
  const task = found('var(txn.task)');
  const isCanaryTask = found(
    `${field('canary-backend')},concat(/,txn.task),map(${layout.map('canaries')})`,
  );
  return [
    `http-request set-var(txn.share) ${field('canary-share')} if ${has('canary')}`,
    `http-request set-var(txn.backend) ${field('canary-backend')} if ${has('canary')} ${task} ${isCanaryTask} || ${has('canary')} !${task} { rand(${SHARE_SCALE}),sub(txn.share) lt 0 }`,
  ];
}
