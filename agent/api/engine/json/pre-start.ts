import type { PreStart, PreStartStep } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  type Codec,
  flag,
  int64,
  list,
  sparse,
  struct,
  text,
  texts,
  via,
} from '../../../../shared/json/codec.ts';

export const preStartStep = struct<PreStartStep>({
  image: ['Image', sparse(text)],
  command: ['Command', sparse(texts)],
  args: ['Args', sparse(texts)],
  env: ['Env', sparse(texts)],
  dir: ['Dir', sparse(text)],
  user: ['User', sparse(text)],
  privileged: ['Privileged', sparse(flag)],
  timeoutNs: ['Timeout', sparse(int64)],
});

/** Codec for the `PreStart` field of a service spec, which is not in Docker's API. */
export const preStart: Codec<PreStart | undefined> = via(
  sparse(list(preStartStep)),
  (steps) => (steps.length === 0 ? undefined : { steps }),
  (value) => value?.steps ?? [],
);
