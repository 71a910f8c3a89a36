// Tests a stack's whole lifecycle with the current docker CLI, buildx and compose, and with the oldest supported
// versions.
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import test from 'ava';
import { clientEnvironment } from '../support/docker-clients.ts';
import { IMAGE, TestCluster, until } from './support/cluster.ts';
import { transcript } from './support/transcript.ts';

const cluster = new TestCluster('e2e-cli');
/** The registry listens on the host's loopback interface. */
const REGISTRY = '127.0.0.1:5000';

test.before(async () => {
  await cluster.up(1, 1);
  const host = cluster.host(1);
  const directory = dirname(host.socket);
  const settings = {
    version: '0.1',
    storage: { filesystem: { rootdirectory: `${directory}/registry` } },
    http: { addr: REGISTRY },
  };
  writeFileSync(`${directory}/registry.yml`, JSON.stringify(settings));
  const serve = `exec docker-registry serve ${directory}/registry.yml >/dev/null 2>&1 </dev/null`;
  await cluster.exec(host, 'setsid', '-f', 'sh', '-c', serve);
  await until('the registry', () => cluster.fetchFrom(host, `http://${REGISTRY}/v2/`));
});
test.after.always(() => cluster.down());

for (const set of ['current', 'oldest'] as const) {
  test.serial(
    `the ${set} clients build, push, deploy, update, roll back and remove a stack`,
    async (t) => {
      const host = cluster.host(1);
      const project = `${dirname(host.socket)}/${set}`;
      const image = `${REGISTRY}/${set}`;
      mkdirSync(project);
      writeFileSync(
        `${project}/Dockerfile`,
        `FROM ${IMAGE}\nARG WORD=one\nRUN echo $WORD >/www/word\n`,
      );
      const web = { image: `${image}:1`, build: '.', stop_grace_period: '1s', ports: ['8080:80'] };
      const deploy = { update_config: { monitor: '1s' }, rollback_config: { monitor: '1s' } };
      const file = { version: '3.8', services: { web: { ...web, deploy } } };
      writeFileSync(`${project}/compose.yaml`, JSON.stringify(file));
      const env = {
        ...clientEnvironment(set, `${project}-config`),
        PROJECT: project,
        IMAGE: image,
      };
      const session = (text: string) => transcript(t, host, text, env);
      const serves = (word: string) =>
        until(`the service to answer "${word}"`, async () => {
          return (await cluster.fetchFrom(host, `http://${host.address}:8080/word`)) === word;
        });

      await session(`
      $ docker compose --project-directory $PROJECT build && docker compose --project-directory $PROJECT push
      ...
      $ docker buildx build --push --build-arg WORD=two -t $IMAGE:2 $PROJECT
      ...
      $ docker rmi $IMAGE:1 $IMAGE:2
      ...
      $ docker stack deploy -c $PROJECT/compose.yaml shop
      ...
      Creating service shop_web`);
      await serves('one');
      await session('$ docker service update -q --image $IMAGE:2 shop_web\nshop_web');
      await serves('two');
      await session('$ docker service rollback -d shop_web\nshop_web');
      await serves('one');
      await session(`
      $ docker stack rm shop
      Removing service shop_web
      Removing network shop_default`);
      await until('the stack to be gone', async () => {
        const left = `${await cluster.ok(host, 'ps -aq')}${await cluster.ok(host, 'network ls -qf name=shop')}`;
        return left === '';
      });
    },
  );
}
