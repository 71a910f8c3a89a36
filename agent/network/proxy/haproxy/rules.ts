// The order of the rules that process a request. They are the same for every cluster state, and read the routes from maps.

import { challengeRules } from './challenge-rules.ts';
import { clientRules } from './client-rules.ts';
import { optionRules, optionScripts } from './effects.ts';
import { GATE_RULE, gateScript } from './gate-rules.ts';
import { holdRules, holdScript } from './hold-rules.ts';
import { CALLER_RULES, CLOSING_RULE, internalRoutingRules } from './internal-rules.ts';
import type { Layout } from './layout.ts';
import { MISS_SCRIPT } from './miss-rules.ts';
import { queueScript } from './queue-rules.ts';
import { BAD_GATEWAY, GATEWAY_TIMEOUT, RESPONSE_SCRIPT } from './response-rules.ts';
import { routingRules } from './routing-rules.ts';
import { FORWARDED_CLIENT_RULE, field, flagList, found, reply } from './rule-syntax.ts';
import { canaryRules, originRules, ownTaskRule, webSocketRule } from './task-rules.ts';

export type Frontend = 'http' | 'https' | 'relay' | 'internal';

/** Replaces HAProxy's HTML pages. */
export const ERROR_PAGES = [
  `http-error ${reply(502, BAD_GATEWAY)}`,
  `http-error ${reply(503, 'The service has no task that is ready, or none accepted the request.')}`,
  `http-error ${reply(504, GATEWAY_TIMEOUT)}`,
];

export function frontendRules(frontend: Frontend, layout: Layout): string[] {
  const isStale = found('var(txn.stale)');
  const isChanged = found('var(txn.changed)');
  const isPlain = `{ var(txn.flags) -m str ${flagList([])} ${flagList(['redirect'])} }`;
  const isUnforwarded = `!${found('var(txn.forwarded)')}`;
  const isInternal = frontend === 'internal';
  const relay = isInternal ? 'relay-internal' : 'relay';
  return [
    ...openingRules(frontend, layout),
    // After a reload, this worker's state is stale. It passes new requests on open connections to its successor.
    'http-request allow if { stopping }',
    ...(isInternal
      ? internalRoutingRules(layout)
      : [...challengeRules(layout), ...routingRules(layout)]),
    `http-request set-var(txn.backend) ${field('backend')}`,
    `http-request set-var(txn.flags) ${field('flags')}`,
    ...optionRules('prepare', layout),
    ...optionRules('redirect', layout),
    webSocketRule(layout, isPlain),
    ownTaskRule(layout, `${isPlain} ${isUnforwarded}`),
    `http-request allow if ${isPlain}`,
    ...(isInternal ? [] : [FORWARDED_CLIENT_RULE]),
    `http-request set-var(txn.owner) var(txn.backend),map(${layout.map('owners')})`,
    ...optionRules('guard', layout),
    ...holdRules(),
    // If the route was removed while the request waited, its backend can belong to another route by now.
    `http-request set-var(txn.stale) bool(1) unless { var(txn.backend),map(${layout.map('owners')}),strcmp(txn.owner) eq 0 }`,
    ...optionRules('task', layout),
    ...canaryRules(layout),
    'http-request set-var(txn.stale) bool(1) if { stopping }',
    `http-request allow if ${isStale}`,
    webSocketRule(layout),
    ownTaskRule(layout, isUnforwarded),
    // The successor would apply its rules to the changed request, so the request is no longer relayed.
    'http-request set-var(txn.changed) bool(1)',
    ...optionRules('request', layout),
    `http-response allow unless ${isChanged}`,
    `http-after-response allow if !${found('var(txn.flags)')} || ${isStale}`,
    ...(isInternal ? [CLOSING_RULE] : []),
    ...optionRules('response', layout),
    `use_backend %[var(txn.backend)] if !{ stopping } !${isStale} || ${isChanged}`,
    `use_backend ${relay}-h2 if { fc_http_major eq 2 } !${found('req.hdr(upgrade)')}`,
    `default_backend ${relay}-h1`,
  ];
}

function openingRules(frontend: Frontend, layout: Layout): readonly string[] {
  if (frontend === 'internal') return [...originRules(layout), ...CALLER_RULES];
  // In a relayed request, the previous worker has set the forwarding headers.
  return frontend === 'relay' ? [FORWARDED_CLIENT_RULE, GATE_RULE] : clientRules(frontend, layout);
}

/** Returns the Lua file with the actions that the rules call. */
export const luaScript = (layout: Layout) =>
  gateScript(layout) +
  holdScript(layout) +
  queueScript(layout) +
  MISS_SCRIPT +
  RESPONSE_SCRIPT +
  optionScripts(layout);
