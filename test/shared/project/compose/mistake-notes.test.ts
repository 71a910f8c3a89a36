// The variants of the mistakes in test/e2e/tables/mistakes.ts, and the correct files that resemble them.
import test from 'ava';
import { noteText } from '../../../../shared/project/compose/check.ts';
import { readStack } from '../../../../shared/project/compose/stack.ts';
import { loadFiles } from '../../../support/compose.ts';

const DB = 'db: {image: postgres:17}';
const AWAITS = 'app: {image: a, depends_on: {web: {condition: service_completed_successfully}}}';

/** `web` has the keys of that service, `others` the other services, and `top` the lines before them. */
const fileOf = (web: string, others = '', top = '') =>
  `${top}\nservices:\n  web: {image: web, ${web}}\n  ${others}\n`;
const notesOf = (text: string) => loadFiles({ 'a.yaml': text }).notes.map(noteText).join('\n');

for (const [file, expected] of [
  [fileOf('environment: {DB_HOST: 127.0.0.1}', DB), /DB_HOST refers to localhost.*"db"/],
  [fileOf('environment: {PGHOST: localhost}', DB), /PGHOST refers to localhost.*"db"/],
  [fileOf('environment: {URL: "jdbc:postgresql://localhost:5432/a"}', DB), /URL refers to local/],
  [fileOf('environment: {QUEUE: "redis://localhost"}', 'kv: {image: valkey/valkey}'), /"kv"/],
  [fileOf('networks: [a], environment: {URL: "pg://u:hunter2@db/a"}', DB), /add "default"/],
  [fileOf('environment: ["KEY:hunter2"]'), /^a.yaml:3: services.web.environment does not set KEY,/],
  [fileOf('environment: ["KEY hunter2"]'), /does not set KEY,/],
  [fileOf('environment: {"KEY=hunter2": ""}'), /does not set KEY, because the name includes "="/],
  [fileOf('secrets: [{source: k, target: b}], environment: {F: /run/secrets/k}'), /secret k,/],
  [fileOf('shm_size: 256'), /shm_size is 256 bytes/],
  [fileOf('deploy: {resources: {reservations: {memory: "2048"}}}'), /as in 2048m/],
  [fileOf('command: [migrate, "&&", serve]'), /passes "&&" to the program/],
  [fileOf('x-http: [a.test, {host: b.test, port: 443}]'), /port 443, which is usually TLS/],
  [fileOf('', 'kv: {image: redis, scale: 2}'), /kv.scale starts 2 servers/],
  [fileOf('ports: ["80:80"]', AWAITS), /ports suggests a server, but app waits for web to exit/],
  [fileOf('restart: always', AWAITS), /restart suggests a server/],
  [fileOf('', '', 'x-cron: "0 3 * * *"'), /x-cron is ignored: move it into a service/],
  [fileOf('build: {x-http: a.test}'), /build.x-http is ignored: move it into a service/],
  [fileOf('x-single-node: h1'), /x-single-node is ignored: move it to the top level/],
] as const) {
  test(`a likely mistake gets a warning without the value of a variable: ${file}`, (t) => {
    t.regex(notesOf(file), expected);
    t.notRegex(notesOf(file), /hunter2/);
  });
}

for (const file of [
  fileOf('environment: {DB_HOST: db, APP_URL: "http://localhost:3000", HOST: 127.0.0.1}', DB),
  fileOf('environment: {DB_HOST: localhost}'),
  fileOf('network_mode: "service:db", environment: {DB_HOST: localhost}', DB),
  fileOf('', 'db: {image: postgres, environment: {PGHOST: localhost}}'),
  fileOf('networks: [a], environment: {POSTGRES_DB: db}', DB),
  fileOf('networks: [a, default], environment: {DB_HOST: db}', DB),
  fileOf('environment: ["Logging:Level=debug", "discovery.type=single node", INHERITED]'),
  fileOf('secrets: [k], environment: {F: /run/secrets/k}'),
  fileOf('volumes: ["./keys:/run/secrets:ro"], environment: {F: /run/secrets/k}'),
  fileOf('mem_limit: 536870912, shm_size: 64m, memswap_limit: -1'),
  fileOf('command: [sh, -c, "a && b"]'),
  fileOf('', 'db: {image: mongo, scale: 3, command: [--replSet, a]}'),
  fileOf('x-http: *route', '', 'x-http: &route {host: a.test}'),
  fileOf('<<: *job', '', 'x-cron: &job {read_only: true}'),
]) {
  test(`a correct file gets no warning: ${file}`, (t) => {
    t.is(notesOf(file), '');
  });
}

test('an error names the unset variables of its own value only', (t) => {
  const errorOf = (lines: string) =>
    t.throws(() => {
      const text = `services:\n  web:\n    hostname: a$OTHER\n    ${lines}`;
      const { tree, reading } = loadFiles({ 'a.yaml': text });
      reading(() => readStack(tree, 'shop'));
    })?.message ?? '';
  t.regex(
    errorOf('image: $IMAGE'),
    /an image name\. The variable IMAGE is not set: set it in \.env/,
  );
  t.regex(errorOf('image: a\n    cpus: $CPUS'), /a number.*\. The variable CPUS is not set/);
  t.notRegex(errorOf('image: a\n    cpus: many'), /variable/);
});
