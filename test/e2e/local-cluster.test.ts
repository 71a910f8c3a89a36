import test from 'ava';
import { TestCluster } from './support/cluster.ts';

const cluster = new TestCluster('e2e-exe');
test.after.always(() => cluster.down());

test("exec runs the system's nft instead of the npm program with that name", async (t) => {
  const host = await cluster.alone('h1');
  t.regex((await cluster.exec(host, 'nft', '--version')).stdout, /^nftables /);
});
