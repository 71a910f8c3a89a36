import { ShoalError } from '../../../../shared/errors.ts';
import { type Codec, struct, text } from '../../../../shared/json/codec.ts';
import { withLargeIntegers } from '../../common/large-integers.ts';
import type { LimitFacts } from '../../runtime/cgroups/cgroup-limits.ts';
import type { RestartPolicy, StandaloneRecord } from '../../runtime/standalone-record.ts';
import type { ContainerResources } from '../../runtime/types.ts';
import { checkRestartPolicy } from './check.ts';
import { hostConfig, LIMIT_FIELDS, type LimitsRequest, restartPolicy } from './host-config.ts';
import { limitsOf } from './limits.ts';
import { hostConfigJson } from './request.ts';

const policyName = struct<{ name: string }>({ name: ['Name', text] });

/** A restart policy with an empty name means that the policy is unchanged. */
const namedPolicy: Codec<RestartPolicy | undefined> = {
  decode: (json, path) =>
    policyName.decode(json, path).name === '' ? undefined : restartPolicy.decode(json, path),
  encode: (policy) => policy && restartPolicy.encode({ ...policy }),
};

/** The body of `POST /containers/{id}/update`. */
const updateRequest = struct<LimitsRequest & { restartPolicy: RestartPolicy | undefined }>({
  ...LIMIT_FIELDS,
  restartPolicy: ['RestartPolicy', namedPolicy],
});

export type Update = Readonly<{
  resources: ContainerResources;
  record: Pick<StandaloneRecord, 'restartPolicy' | 'hostConfig' | 'largeIntegers'>;
  warnings: string[];
}>;

/**
 * Applies a `docker update` request to a container's record. Fields that are omitted or 0 keep their current values.
 */
export function updateOf(record: StandaloneRecord, host: LimitFacts, body: unknown): Update {
  const {
    restartPolicy: requested,
    largeIntegers,
    ...limits
  } = withLargeIntegers(updateRequest).decode(body, '');
  const policy = requested ?? record.restartPolicy;
  checkRestartPolicy(policy);
  if (record.autoRemove && policy.name !== 'no') {
    throw new ShoalError(
      'failed-precondition',
      'Restart policy cannot be updated because AutoRemove is enabled for the container',
    );
  }
  const before = hostConfig.decode(record.hostConfig, 'HostConfig');
  const changed = Object.entries(limits).filter(([, value]) => !isNothing(value));
  const after = { ...before, ...Object.fromEntries(changed), restartPolicy: policy };
  const { resources, warnings } = limitsOf(after, host, true);
  const json = hostConfigJson(after, record.hostConfig);
  const digits = { ...record.largeIntegers?.digits, ...largeIntegers?.digits };
  const exact = largeIntegers && { largeIntegers: { digits } };
  return { resources, record: { restartPolicy: policy, hostConfig: json, ...exact }, warnings };
}

function isNothing(value: unknown): boolean {
  return !value || (Array.isArray(value) && value.length === 0);
}
