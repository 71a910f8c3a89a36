// Compares image responses, and the images that builds, commits and imports create.
import { gzipSync } from 'node:zlib';
import { IMAGE, until } from '../e2e/support/cluster.ts';
import type { Engine } from './support/engine.ts';
import { eventTime } from './support/event-time.ts';
import { differentialSuite } from './support/suite.ts';

const compare = differentialSuite({ name: 'img', section: 'Images and builds' });

/** Shoal counts disk blocks and dockerd adds up file sizes. */
const measured = ['.Size', '.VirtualSize', '[].Size', '[].VirtualSize', '.SpaceReclaimed'];
const EMPTY_TAR = gzipSync(Buffer.alloc(1024));
const REGISTRY = '127.0.0.1:5000';
const filters = (given: object) => `filters=${JSON.stringify(given)}`;
const platform = (architecture: string) => JSON.stringify({ os: 'linux', architecture });

const DOCKERFILE = `FROM ${IMAGE}
FROM ${IMAGE}
ARG WHO=me
ENV A=1
LABEL team=shop
WORKDIR /work
RUN echo $WHO > who
COPY --from=0 /bin/sh /shell
USER 1000
EXPOSE 80 53/udp
VOLUME /data
STOPSIGNAL SIGINT
HEALTHCHECK --interval=5s CMD true
SHELL ["/bin/sh", "-ec"]
ONBUILD RUN true
ENTRYPOINT ["echo"]
CMD ["hello"]
`;

function importImage(engine: Engine, name: string, query = '') {
  const line = `POST /images/create?fromSrc=-&repo=${name}&changes=LABEL%20kind=${name}${query}`;
  return engine.observe('image-import', line, { body: EMPTY_TAR });
}

compare('image import, inspect, list and history match Docker', async (engine) => {
  await importImage(engine, 'one', '&message=note&changes=CMD%20["a"]');
  for (const version of [engine.running.apiVersion, '1.44']) {
    const options = { version, measured, label: version };
    await engine.observe('image', 'GET /images/one/json', options);
    await engine.observe(
      'image-list',
      `GET /images/json?${filters({ reference: ['one'] })}`,
      options,
    );
  }
  await engine.observe('image-history', 'GET /images/one/history', { measured });
  await engine.observe('image-list', `GET /images/json?${filters({ label: ['kind=one'] })}`, {
    measured,
  });
  await engine.observe('image-list', `GET /images/json?${filters({ since: ['one'] })}`);
  await engine.observe('image-error', `GET /images/json?${filters({ size: ['1'] })}`);
  await engine.observe('image-error', 'GET /images/none/json');
  await engine.observe('image-error', 'GET /images/none/history');
  await engine.observe('image-platform', `GET /images/one/history?platform=${platform('s390x')}`);
  await engine.observe('image-platform', 'GET /images/one/history?platform=linux');
});

compare('image tag, save, delete, load, prune and their events match Docker', async (engine) => {
  const since = await eventTime();
  await importImage(engine, 'two');
  await engine.observe('image-tag', 'POST /images/two/tag?repo=copy&tag=1');
  await engine.observe('image-error', 'POST /images/none/tag?repo=copy');
  await engine.observe('image-error', 'POST /images/two/tag?repo=Copy');
  const { bytes: body } = await engine.request('GET /images/two:latest/get');
  await engine.observe('image-save-error', 'GET /images/none/get');
  await engine.observe('image-delete', 'DELETE /images/copy:1');
  await engine.observe('image-error', 'DELETE /images/none');
  await engine.observe('image-delete', 'DELETE /images/two');
  await engine.observe('image-load', 'POST /images/load?quiet=1', { body });
  const unused = filters({ dangling: ['false'], label: ['kind=two'] });
  await engine.observe('image-prune', `POST /images/prune?${unused}`, { measured });
  const range = `since=${since}&until=${await eventTime()}&${filters({ type: ['image'] })}`;
  const { body: events } = await engine.request(`GET /events?${range}`);
  for (const event of events) {
    if (event.Action !== 'prune') engine.record(`image-${event.Action}-event`, event);
  }
});

compare('the configuration and history of a buildx build match Docker', async (engine) => {
  await engine.ok('build -q -t built -', { input: DOCKERFILE });
  const { body: image } = await engine.request('GET /images/built/json');
  engine.record('build-config', image.Config);
  const { body: history } = await engine.request('GET /images/built/history');
  engine.record('build-history', history.slice(0, 15), { measured });
  const { Images, BuildCache } = (await engine.request('GET /system/df')).body;
  const row = Images.find(({ Id }: { Id: string }) => Id === image.Id);
  engine.record('image-usage', row, { measured: ['.Size', '.SharedSize'] });
  const step = BuildCache.find(({ Description }: { Description: string }) =>
    /> who/.test(Description),
  );
  engine.record('build-cache', step, { measured: ['.Size', '.ID', '.Parents[]', '.UsageCount'] });
  await engine.ok('rmi built');
});

compare(
  'the image configuration after a classic build or a commit matches Docker',
  async (engine) => {
    await engine.ok('build -q -t classic -', { input: DOCKERFILE, env: { DOCKER_BUILDKIT: '0' } });
    engine.record('build-config', (await engine.request('GET /images/classic/json')).body.Config);
    await engine.ok('create --name source -e B=2 classic');
    const query = 'container=source&repo=committed&author=me&comment=note&changes=EXPOSE%2081';
    await engine.observe('commit', `POST /commit?${query}`);
    const { Config, Author, Comment } = (await engine.request('GET /images/committed/json')).body;
    engine.record('commit-image', { Config, Author, Comment });
    await engine.observe('image-error', 'DELETE /images/classic');
  },
);

compare('push, pull and distribution inspect match Docker', async (engine) => {
  const config = `${engine.running.directory}/registry`;
  await engine.onHost(`printf 'version: 0.1\\nstorage: {inmemory: {}}\\nhttp: {addr: "${REGISTRY}"}\\n' > ${config}
    setsid docker-registry serve ${config} >/dev/null 2>&1 </dev/null &`);
  const { cluster, host } = engine.running;
  await until('the registry', () => cluster.fetchFrom(host, `http://${REGISTRY}/v2/`));
  const name = `${REGISTRY}/three`;
  await importImage(engine, name);
  await engine.observeCli('image-push', ['push', '-q', name]);
  await engine.observe('distribution', `GET /distribution/${name}/json`, {
    measured: ['.Descriptor.size'],
  });
  await engine.observe('image-delete', `DELETE /images/${name}`);
  await engine.observeCli('image-pull', ['pull', '-q', name]);
  await engine.observe('image-pull', `POST /images/create?fromImage=${name}&tag=latest`);
  await engine.observe('image-pull-error', `POST /images/create?fromImage=${name}&tag=none`);
});
