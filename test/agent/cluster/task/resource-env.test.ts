import test from 'ava';
import { resourceEnv } from '../../../../agent/cluster/task/resource-env.ts';

test("resourceEnv() lists a container's generic resources by kind", (t) => {
  const named = (value: string) => ({ kind: 'gpu', value: { $case: 'named' as const, value } });
  const fpga = { kind: 'fpga', value: { $case: 'discrete' as const, value: 2 } };
  t.deepEqual(resourceEnv([named('UUID1'), fpga, named('UUID2')]), [
    'DOCKER_RESOURCE_GPU=UUID1,UUID2',
    'DOCKER_RESOURCE_FPGA=2',
  ]);
  t.deepEqual(resourceEnv([]), []);
});
