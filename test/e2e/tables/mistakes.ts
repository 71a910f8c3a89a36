// Mistakes that beginners make in a Compose file, and what `shoal stack deploy` must report for each.
import { IMAGE } from '../support/cluster.ts';

/** The `web` service of a project, or the text of its Compose file. `$REGISTRY` is the address of the test's registry. */
export type Source = Readonly<Record<string, unknown>> | string;

export type Mistake = Readonly<{
  title: string;
  service: Source;
  /** Other top-level keys of the Compose file. */
  project?: Readonly<Record<string, unknown>>;
  files?: Readonly<Record<string, string>>;
  /** A version that is deployed successfully first. */
  earlier?: Source;
  code: 0 | 1;
  cause: RegExp;
  fix: RegExp;
  /** If true, the deployment cannot notice the mistake, and `shoal status` must report it. */
  isLate?: true;
}>;

/** The host whose disk is full. */
export const FULL_HOST = 'h2';
/** The port of a program that runs directly on the first host. */
export const HOST_PORT = 8110;
/** The port of a service outside of the stacks. */
export const SERVICE_PORT = 8111;
/** A host name that resolves to an address outside of the cluster. */
export const ELSEWHERE = { name: 'moved.example.test', address: '198.51.100.7' };

const shell = (script: string) => ['sh', '-c', script];
const listening = (address: string) => ({ command: ['httpd', '-f', '-p', address], init: true });
/** An overloaded machine can report an exit late, so these services are watched for longer than the default. */
const WATCHED = { update_config: { monitor: '1m' } };
const BRIEF = { update_config: { monitor: '100ms' } };

/** The slowest rows come first. */
export const MISTAKES: readonly Mistake[] = [
  {
    title: 'a wrong port in x-http',
    service: { ...listening('3000'), 'x-http': { host: 'port.example.test', port: 80 } },
    code: 1,
    cause: /route uses port 80, but the container listens on port 3000/,
    fix: /set "port" in x-http/,
  },
  {
    title: 'a routed server that listens on 127.0.0.1',
    service: { ...listening('127.0.0.1:80'), 'x-http': { host: 'local.example.test', port: 80 } },
    code: 1,
    cause: /only on localhost/,
    fix: /listen on 0\.0\.0\.0/,
  },
  {
    title: 'a wrong target in ports',
    service: { ...listening('3000'), ports: ['8101:80'] },
    code: 1,
    cause: /port 80.*listens on port 3000/,
    fix: /correct the target port/,
  },
  {
    title: 'a published server that listens on 127.0.0.1',
    service: { ...listening('127.0.0.1:80'), ports: ['8102:80'] },
    code: 1,
    cause: /only on localhost/,
    fix: /listen on 0\.0\.0\.0/,
  },
  {
    title: 'a full disk',
    service: { deploy: { placement: { constraints: [`node.hostname==${FULL_HOST}`] } } },
    code: 1,
    cause: /no node has capacity.*disk pressure: .*free/,
    fix: /Free disk space/,
  },
  {
    title: 'a crash after 8 s',
    service: { command: shell('sleep 8; exit 7'), deploy: BRIEF },
    code: 0,
    isLate: true,
    cause: /exit.*\b7\b/,
    fix: /shoal service (explain|logs)/,
  },
  {
    title: 'a missing variable that makes the program exit',
    service: {
      environment: { DATABASE_URL: '$DATABASE_URL' },
      command: shell('test -n "$$DATABASE_URL" || { echo no database; exit 3; }; serve'),
      deploy: WATCHED,
    },
    code: 1,
    cause: /times in a row: task: non-zero exit \(3\)\nLast log lines:\n {2}no database/,
    fix: /variable DATABASE_URL is not set.*Set it in \.env/,
  },
  {
    title: 'too little memory',
    service: {
      command: ['dd', 'if=/dev/zero', 'of=/dev/null', 'bs=200M'],
      memswap_limit: '16M',
      deploy: { ...WATCHED, resources: { limits: { memory: '16M' } } },
    },
    code: 1,
    cause: /times in a row: .*out of memory/,
    fix: /Raise deploy\.resources\.limits\.memory/,
  },
  {
    title: 'CRLF in the start script',
    service: { command: ['/start.sh'], volumes: ['./start.sh:/start.sh:ro'], deploy: WATCHED },
    files: { 'start.sh': '#!/bin/sh\r\nexec serve\r\n' },
    code: 1,
    cause: /exec \/start\.sh: no such file or directory\n.*Windows line endings/,
    fix: /Convert its line endings to LF/,
  },
  {
    title: 'a server that exits at once with status 0',
    service: { command: ['httpd', '-p', '80'], ports: ['8103:80'], deploy: WATCHED },
    code: 1,
    cause: /exited with status 0, but a service must keep running/,
    fix: /in the foreground/,
  },
  {
    title: 'an update that crashes',
    earlier: { deploy: BRIEF },
    service: { command: shell('echo bad setting; exit 4'), deploy: WATCHED },
    code: 1,
    cause: /update is paused.*non-zero exit \(4\)\nLast log lines:\n {2}bad setting/,
    fix: /deploy again, or run "shoal stack rollback /,
  },
  {
    title: 'a port that a program of the host uses',
    service: { ports: [`${HOST_PORT}:80`] },
    code: 1,
    cause: new RegExp(`port ${HOST_PORT}/tcp is already in use by .* on node h1`),
    fix: /publish another port/,
  },
  {
    title: 'x-htpp',
    service: { 'x-htpp': { host: 'typo.example.test' }, deploy: BRIEF },
    code: 0,
    cause: /compose\.yaml:\d+: .*x-htpp/,
    fix: /x-http\b/,
  },
  {
    title: 'a host name that points elsewhere',
    service: { 'x-http': { host: ELSEWHERE.name, port: 80 }, deploy: BRIEF },
    code: 0,
    cause: /moved\.example\.test resolves to 198\.51\.100\.7/,
    fix: /correct its DNS record/,
  },
  {
    title: 'a typo in the image',
    service: { image: '$REGISTRY/library/ngnix:latest' },
    code: 1,
    cause: /cannot start: No such image: \S+ngnix:latest/,
    fix: /Check the name and the tag/,
  },
  {
    title: 'a private image without a login',
    service: { image: '$REGISTRY/private/web:1' },
    code: 1,
    cause: /cannot start: No such image: .*pull access denied/,
    fix: /deploy with --with-registry-auth/,
  },
  {
    title: 'a health check that needs curl',
    service: {
      healthcheck: { test: 'curl -f localhost', interval: '1s', timeout: '1m', retries: 2 },
    },
    code: 1,
    cause: /cannot start: the health check needs "curl"/,
    fix: /Install the program in the image/,
  },
  {
    title: 'a command that is not in the image',
    service: { command: ['npm', 'start'] },
    code: 1,
    cause: /cannot start: the command "npm" is not in the image\n/,
    fix: /Correct "command"/,
  },
  {
    title: 'an image for another architecture',
    service: { image: '$REGISTRY/library/web:s390x' },
    code: 1,
    cause: /no node can run its task \(h1, h2: needs platform linux\/s390x\)/,
    fix: /The nodes run linux\/\w+\. Use an image for that platform/,
  },
  {
    title: 'a reservation that is too large',
    service: { deploy: { resources: { reservations: { memory: '64000G' } } } },
    code: 1,
    cause: /h1, h2: insufficient memory \(needs 65536000 MiB\)/,
    fix: /The largest node has \d+ MiB\. Lower deploy\.resources\.reservations/,
  },
  {
    title: 'node.role==master',
    service: { deploy: { placement: { constraints: ['node.role==master'] } } },
    code: 1,
    cause: /h1, h2: constraint node\.role==master/,
    fix: /Use node\.role==manager/,
  },
  {
    title: 'a port that another service uses',
    service: { ports: [`${SERVICE_PORT}:80`] },
    code: 1,
    cause: /port '8111' is already in use/,
    fix: /by service 'holder'/,
  },
  {
    title: 'enviroment',
    service: { enviroment: { A: '1' } },
    code: 1,
    cause: /compose\.yaml:\d+: .*enviroment/,
    fix: /\benvironment\b/,
  },
  {
    title: 'x-http.hosts',
    service: { 'x-http': { hosts: 'keys.example.test' } },
    code: 1,
    cause: /compose\.yaml:\d+: .*hosts/,
    fix: /"host"/,
  },
  {
    title: 'a URL as the host name',
    service: { 'x-http': { host: 'https://url.example.test' } },
    code: 1,
    cause: /compose\.yaml:\d+: .*https:\/\/url\.example\.test/,
    fix: /use host names such as/,
  },
  {
    title: 'a tab in the YAML',
    service: `services:\n\tweb:\n\t\timage: ${IMAGE}\n`,
    code: 1,
    cause: /compose\.yaml:2: .*[Tt]ab/,
    fix: /use spaces/,
  },
  {
    title: 'a missing external secret',
    service: { secrets: ['key'] },
    project: { secrets: { key: { external: true } } },
    code: 1,
    cause: /secret not found: key/,
    fix: /shoal secret create key FILE/,
  },
  {
    title: 'COPY of a missing file',
    service: { image: undefined, build: '.' },
    files: { Dockerfile: `FROM ${IMAGE}\nCOPY app.js /\n` },
    code: 1,
    cause: /"\/app\.js": not found \(Dockerfile:2\)/,
    fix: /must be in the build context/,
  },
];
