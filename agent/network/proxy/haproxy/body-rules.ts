import type { RuleEffect } from './effect.ts';
import { field, found, has, reject } from './rule-syntax.ts';

/** Maximum size of a request, with its headers, whose body has no declared length. It must fit into one buffer. */
const MAX_UNDECLARED_BYTES = 12_288;

export const MAX_BODY: RuleEffect = {
  kind: 'rules',
  encode: ({ maxBodyBytes }) => (maxBodyBytes > 0 ? { value: maxBodyBytes } : undefined),
  rules: { guard: bodyRules },
};

/** HAProxy cannot count a body while it streams, so a body without a declared length must fit into its buffer. */
function bodyRules(): string[] {
  const undeclared = found('var(txn.undeclared)');
  const tooLarge = reject(413, 'The request body is too large.');
  const isGrpc = `{ ${field('protocol')} -m str h2c } { req.hdr(content-type) -m beg application/grpc }`;
  const isWebSocket = `{ fc_http_major eq 2 } ${found('req.hdr(upgrade)')}`;
  const declared = found('req.hdr(content-length)');
  return [
    `http-request set-var(txn.limit) ${field('max-body')} if ${has('max-body')}`,
    `${tooLarge} if ${has('max-body')} { req.hdr_val(content-length),sub(txn.limit) gt 0 }`,
    `http-request set-var(txn.undeclared) req.hdrs,length unless !${has('max-body')} || ${declared} || ${isGrpc} || ${isWebSocket}`,
    `http-request wait-for-body time 30s if ${undeclared}`,
    `${tooLarge} if ${undeclared} { req.body_len,sub(txn.limit) gt 0 }`,
    `${reject(411, 'This route limits the size of request bodies. Send a Content-Length header.')} if ${undeclared} { req.body_len,add(txn.undeclared) gt ${MAX_UNDECLARED_BYTES} }`,
  ];
}
