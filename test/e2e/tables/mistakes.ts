// Mistakes that beginners make in a Compose file, and what `shoal stack deploy` must report for each.
import { IMAGE } from '../support/cluster.ts';

/** The `web` service of a project, or the text of its Compose file. `$REGISTRY` is the address of the test's registry. */
export type Source = Readonly<Record<string, unknown>> | string;

export type Mistake = Readonly<{
  title: string;
  service: Source;
  /** Other top-level keys of the Compose file. */
  project?: Readonly<Record<string, unknown>>;
  /** The services beside `web`. */
  others?: Readonly<Record<string, Readonly<Record<string, unknown>>>>;
  files?: Readonly<Record<string, string>>;
  /** The mode of the files. By default, they are executable. */
  fileMode?: number;
  /** A version that is deployed successfully first. */
  earlier?: Source;
  /** A version of `web` that follows the fix, and must deploy afterwards. */
  corrected?: Source;
  /** The service that the fix removes first, because its mode changes. */
  removed?: string;
  code: 0 | 1;
  cause: RegExp;
  fix: RegExp;
  /** The deployment's output while the diagnosis is not certain yet. */
  notice?: RegExp;
  /** Why a deployment cannot see the mistake. `shoal status` must report it once it has had an effect. */
  unseen?: string;
  /** The command that gives an unseen mistake its effect. The name of the service follows. */
  trigger?: readonly string[];
  /** The text that `shoal status` reports in addition to the deployment. */
  status?: RegExp;
  /** If true, reading the project finds the mistake, and test/cli/project/mistakes.test.ts checks it without a cluster. */
  isLocal?: true;
}>;

/** Returns the files of a project, by name. */
export function filesOf(
  source: Source,
  { project, others = {}, files }: Partial<Mistake>,
): Record<string, string> {
  if (typeof source === 'string') return { ...files, 'compose.yaml': source };
  const services = Object.entries({ web: source, ...others }).map(([name, keys]) => [
    name,
    { image: IMAGE, ...keys },
  ]);
  const tree = { services: Object.fromEntries(services), ...project };
  return { ...files, 'compose.yaml': JSON.stringify(tree, undefined, 2) };
}

/** The host whose disk is full. */
export const FULL_HOST = 'h2';
/** The port of a program that runs directly on the first host. */
export const HOST_PORT = 8110;
/** The port of a service outside of the stacks. */
export const SERVICE_PORT = 8111;
/** The host name of a route outside of the stacks. */
export const TAKEN_HOST = 'taken.example.test';
/** A host name that resolves to an address outside of the cluster. */
export const ELSEWHERE = { name: 'moved.example.test', address: '198.51.100.7' };

const shell = (script: string) => ['sh', '-c', script];
const listening = (address: string) => ({ command: ['httpd', '-f', '-p', address], init: true });
/** An overloaded machine can report an exit late, so these services are watched for longer than the default. */
const WATCHED = { update_config: { monitor: '1m' } };
const BRIEF = { update_config: { monitor: '100ms' } };
const checked = (url: string) => ({
  volumes: ['/data'],
  healthcheck: { test: `wget -qO- ${url}`, interval: '5s', timeout: '1m', retries: 1 },
});
const awaiting = (condition: string) => ({ depends_on: { api: { condition } }, deploy: BRIEF });

/** The slowest rows come first. */
export const MISTAKES: readonly Mistake[] = [
  {
    title: 'a pre_start step that starts the server',
    service: { pre_start: [{ command: ['serve'] }] },
    corrected: { pre_start: [{ command: ['true'] }], deploy: BRIEF },
    code: 1,
    notice:
      /step 1 of 1: it listens on port 80 like a server, and does not exit\. A step must exit/,
    cause: /step 1 of 1: it listens on port 80 like a server, and does not exit\n/,
    fix: /\nA step must exit: give it a command such as a migration/,
  },
  {
    title: 'service_completed_successfully on a server',
    service: awaiting('service_completed_successfully'),
    others: { api: {} },
    corrected: awaiting('service_started'),
    removed: 'api',
    code: 1,
    notice: /_api: a task is waiting: it listens on port 80 like a server/,
    cause: /_web waits for it to complete, but it listens on port 80 like a server/,
    fix: /\nWait for a server with "condition: service_healthy".*"shoal service rm"/,
  },
  {
    title: 'a health check on the wrong port, with a volume',
    service: checked('http://127.0.0.1:8080/'),
    code: 1,
    notice: /a task is waiting: its health check connects to port 8080/,
    cause:
      /cannot start: its health check connects to port 8080, but the container listens on port 80\n/,
    fix: /Use the container's port in "healthcheck\.test"/,
  },
  {
    title: 'an update whose health check gets 404',
    earlier: { volumes: ['/data'], deploy: BRIEF },
    service: checked('http://127.0.0.1/healthz'),
    code: 1,
    notice: /a task is waiting: its health check gets the HTTP status 404/,
    cause: /cannot start: its health check gets the HTTP status 404\n/,
    fix: /Use a path in "healthcheck\.test" that responds with 200/,
  },
  {
    title: 'x-http without a port',
    service: { ...listening('3000'), 'x-http': 'default.example.test' },
    code: 1,
    cause: /route uses port 80, but the container listens on port 3000/,
    fix: /set "port" in x-http/,
  },
  {
    title: 'a wrong port in x-http',
    service: { ...listening('3000'), 'x-http': { host: 'port.example.test', port: 80 } },
    code: 1,
    cause: /route uses port 80, but the container listens on port 3000/,
    fix: /set "port" in x-http/,
  },
  {
    title: 'a working route that gets a wrong port',
    earlier: { ...listening('3000'), 'x-http': { host: 'typo.example.test', port: 3000 } },
    service: { ...listening('3000'), 'x-http': { host: 'typo.example.test', port: 300 } },
    code: 1,
    cause: /an address of the service uses port 300, but the container listens on port 3000/,
    fix: /correct the port, or change the application/,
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
    title: 'services on different networks',
    service: { environment: { API_HOST: 'api' }, command: ['nc', 'api', '80'], deploy: WATCHED },
    others: { api: { networks: ['back'], deploy: BRIEF } },
    project: { networks: { back: {} } },
    code: 1,
    notice: /API_HOST refers to the service api, which shares no network with web: add "back"/,
    cause:
      /bad address 'api'\nA service can resolve only the services with which it shares a network/,
    fix: /the "networks" of both services/,
  },
  {
    title: 'restart: always on a one-shot that runs for a while',
    service: { command: ['sleep', '6'], restart: 'always', deploy: BRIEF },
    code: 0,
    unseen: 'a task that outlives its monitor period looks like a server',
    cause: /exited with code 0, but must keep running/,
    fix: /set restart: "no"/,
  },
  {
    title: 'a misspelled cron command',
    service: { command: ['bakup'], 'x-cron': '0 3 1 1 *' },
    code: 0,
    unseen:
      'a deployment does not run a scheduled job, and a mount or an entrypoint can provide any command',
    trigger: ['service', 'run-now', '--detach'],
    cause: /the command "bakup" is not in the image/,
    fix: /correct "command"/,
  },
  {
    title: 'a script that is not executable',
    service: { command: ['/start.sh'], volumes: ['./start.sh:/start.sh:ro'] },
    files: { 'start.sh': '#!/bin/sh\nexec serve\n' },
    fileMode: 0o644,
    code: 1,
    cause: /the command "\/start\.sh" is not executable/,
    fix: /chmod \+x/,
    status: /: the command "\/start\.sh" is not executable\n.*chmod \+x/,
  },
  {
    title: 'an unknown user',
    service: { user: 'node' },
    code: 1,
    cause: /cannot start: unable to find user node/,
    fix: /Set "user" .* to names that the image has, or to numeric IDs/,
  },
  {
    title: 'the database at localhost',
    service: { command: ['nc', '127.0.0.1', '5432'], deploy: WATCHED },
    code: 1,
    cause: /Connection refused\nIn a container, localhost is the container itself/,
    fix: /Connect to another service by its name/,
  },
  {
    title: 'a user who cannot write ./data',
    service: {
      user: 'www',
      command: ['touch', '/data/db'],
      volumes: ['./data:/data'],
      deploy: WATCHED,
    },
    code: 1,
    cause: /Permission denied\nThe container's user lacks the permission/,
    fix: /set "user" to its owner, or change the owner in a "pre_start" step/,
  },
  {
    title: 'a secret that is not granted',
    service: { command: ['cat', '/run/secrets/key'], deploy: WATCHED },
    code: 1,
    cause: /No such file or directory\nA container has only the secrets that its service lists/,
    fix: /Add the secret to "secrets" of this service/,
  },
  {
    title: 'a crash that prints many fields of its error',
    service: {
      command: shell('echo "Error: no pool"; seq 40 | sed "s/.*/  field&: undefined,/"; exit 1'),
      deploy: WATCHED,
    },
    code: 1,
    cause: /Last log lines:\n {2}Error: no pool\n(.*\n){2} {2}\[18 more lines\]\n/,
    fix: /Fix the cause and deploy again/,
  },
  {
    title: 'a crash after 8 s',
    service: { command: shell('sleep 8; exit 7'), deploy: BRIEF },
    code: 0,
    unseen: 'the task outlives its monitor period',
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
    cause: /update was stopped.*non-zero exit \(4\)\nLast log lines:\n {2}bad setting/,
    fix: /and stack \w+ was rolled back/,
  },
  {
    title: 'a port that a program of the host uses',
    service: { ports: [`${HOST_PORT}:80`] },
    code: 1,
    cause: new RegExp(`port ${HOST_PORT}/tcp is already in use by .* on node h1`),
    fix: /publish another port/,
  },
  {
    title: 'restart: always on a one-shot',
    service: { command: ['true'], restart: 'always', deploy: WATCHED },
    code: 0,
    cause: /exited with status 0 and will be restarted/,
    fix: /set restart: "no"/,
  },
  {
    title: 'a worker without CMD',
    service: { image: undefined, build: '.', deploy: WATCHED },
    // Base images have a shell or an interpreter as their command.
    files: { Dockerfile: `FROM ${IMAGE}\nCMD ["sh"]\n` },
    code: 0,
    cause: /ran its image's default command, which exited at once/,
    fix: /set "command", or add a CMD to the Dockerfile/,
  },
  {
    title: 'service_healthy without a health check',
    service: awaiting('service_healthy'),
    others: { api: { deploy: BRIEF } },
    code: 0,
    cause:
      /_api has no health check, so "condition: service_healthy" waits only until it has started/,
    fix: /add a "healthcheck"/,
  },
  {
    title: "a typo in a bound file's name",
    service: { volumes: ['./ngnix.conf:/etc/nginx.conf'], deploy: BRIEF },
    files: { 'nginx.conf': '' },
    code: 0,
    cause: /ngnix\.conf does not exist in the project, so an empty directory is mounted/,
    fix: /correct the path/,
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
  {
    title: 'a COPY source that .dockerignore hides',
    service: { image: undefined, build: '.' },
    files: { Dockerfile: `FROM ${IMAGE}\nCOPY app.js /\n`, 'app.js': '', '.dockerignore': '*.js' },
    code: 1,
    cause: /"\/app\.js": not found/,
    fix: /not excluded by \.dockerignore/,
  },
  {
    title: 'port 80 beside routes',
    service: { ports: ['80:80'], 'x-http': 'both.example.test' },
    code: 1,
    cause: /port '80' is already in use by the proxies/,
    fix: /publish another port, or serve this service through a route only/,
  },
  {
    title: "another stack's host name",
    service: { 'x-http': TAKEN_HOST },
    code: 1,
    cause: /route taken\.example\.test\S* is already in use by .*holder/,
    fix: /use another host name or path/,
  },
  {
    title: 'mem_limit: 512',
    service: { mem_limit: 512 },
    code: 1,
    cause: /compose\.yaml:\d+: services\.web\.mem_limit is 512 bytes/,
    fix: /add a unit, as in 512m/,
  },
  {
    title: 'no .env',
    service: { 'x-http': { host: '$DOMAIN' } },
    code: 1,
    cause: /host "" is not valid.*The variable DOMAIN is not set/,
    fix: /set it in \.env/,
  },
  {
    title: 'an undeclared volume',
    isLocal: true,
    service: { volumes: ['data:/data'] },
    code: 1,
    cause: /compose\.yaml:\d+: services\.web\.volumes\[0\]/,
    fix: /"data" is not declared under "volumes"/,
  },
  {
    title: 'all services in a profile',
    isLocal: true,
    service: { profiles: ['prod'] },
    code: 1,
    cause: /every service is in a profile \(prod\)/,
    fix: /--profile prod/,
  },
  {
    title: 'a && b without a shell',
    isLocal: true,
    service: { command: 'migrate && serve' },
    code: 0,
    cause: /command ends at the first "&".*no shell runs it/,
    fix: /use sh -c/,
  },
  {
    title: '$ in a password',
    isLocal: true,
    service: { environment: { PASSWORD: 'pa$sw0rd' } },
    code: 0,
    cause: /variable sw0rd is not set/,
    fix: /write \$\$ for a literal dollar sign/,
  },
  {
    title: '$ in a password in .env',
    isLocal: true,
    service: { environment: { PASSWORD: '$DB_PASSWORD' } },
    files: { '.env': 'DB_USER=shop\nDB_PASSWORD=pa$sw0rd\n' },
    code: 0,
    cause: /\.env:2: the value has a "\$"/,
    fix: /put the value in single quotes/,
  },
  {
    title: 'DATABASE_URL at localhost',
    isLocal: true,
    service: { environment: { DATABASE_URL: 'postgres://shop:secret@localhost/shop' } },
    others: { store: { image: 'postgres:17' } },
    code: 0,
    cause: /DATABASE_URL refers to localhost, which is the container itself/,
    fix: /use the service name "store"/,
  },
  {
    title: 'a _FILE variable for a secret that is not granted',
    isLocal: true,
    service: { environment: { KEY_FILE: '/run/secrets/key' } },
    code: 0,
    cause: /KEY_FILE refers to the secret key, which web does not have/,
    fix: /add it to "secrets" of web/,
  },
  {
    title: 'three replicas of a database',
    isLocal: true,
    service: { image: 'postgres:17', deploy: { replicas: 3 } },
    code: 0,
    cause: /replicas starts 3 servers that do not replicate their data/,
    fix: /set it to 1/,
  },
  {
    title: 'MODE = x',
    isLocal: true,
    service: { environment: ['MODE = x'] },
    code: 0,
    cause: /environment does not set MODE, because the name includes a space/,
    fix: /write MODE=VALUE/,
  },
  {
    title: 'DEBUG:false',
    isLocal: true,
    service: { environment: ['DEBUG:false'] },
    code: 0,
    cause: /environment does not set DEBUG, because the whole entry is read as a name/,
    fix: /write DEBUG=VALUE/,
  },
  {
    // On a port that is not well known, the probe at the end of the deployment reports this.
    title: 'a route to a port that does not speak HTTP',
    isLocal: true,
    service: { 'x-http': { host: 'db.example.test', port: 5432 } },
    code: 0,
    cause: /x-http sends plain HTTP to port 5432, which is usually PostgreSQL/,
    fix: /use the container's HTTP port, or publish this one/,
  },
  {
    title: 'x-http at the top level',
    isLocal: true,
    service: {},
    project: { 'x-http': { host: 'top.example.test' } },
    code: 0,
    cause: /compose\.yaml:\d+: x-http is ignored/,
    fix: /move it into a service/,
  },
];
