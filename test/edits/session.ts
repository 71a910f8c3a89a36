import { execFile } from 'node:child_process';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { isDeepStrictEqual, promisify } from 'node:util';
import type { ReleaseJson } from '../../shared/docker/api/release.ts';
import type { ServiceJson } from '../../shared/docker/api/swarm.ts';
import { messageOf } from '../../shared/errors.ts';
import { BOUNDS } from '../e2e/support/cluster.ts';
import { SeededRandom } from '../sim/random.ts';
import { TEST_CACHE } from '../support/programs.ts';
import { until } from '../support/until.ts';
import { Author, OFFICIAL_IMAGE, type Push } from './author.ts';
import { editAtRandom, editTraffic, MAX_REPLICAS } from './edits.ts';
import { FAULTS } from './faults.ts';
import type { EditHosts, Result } from './hosts.ts';
import { Observer, rowsIn, rowsOnDisk } from './observer.ts';
import { checkCopies, checkFailure, checkRefusal, checkSuccess, type Violation } from './oracle.ts';
import {
  ALLOW,
  Announcement,
  carriedBinds,
  hasCopiedConflict,
  OVERWRITE,
  type Remedies,
  remediesIn,
} from './output.ts';
import { filesOf, networkName, OVERRIDE_FILE, SEED_FILE } from './project.ts';
import { checkServed } from './served.ts';
import type { Container, DataMount, Snapshot } from './snapshot.ts';

const COMPOSE = `${TEST_CACHE}/docker-clients/current/plugins/docker-compose`;
const MAX_EDITS_PER_DEPLOYMENT = 4;
const COPIES_MS = 60_000;
const TIMEOUT = '--timeout=2m';
/** A download that keeps failing holds up its release until the timeout. */
const FAULT_TIMEOUT = '--timeout=45s';

export type SeedOptions = Readonly<{
  seed: number;
  /** The minimum number of edits. */
  edits: number;
  /** The entry file of the client. */
  cli: string;
  /** Whether the seed also draws edits of ports and networks, broken versions, registry failures, edits of written binds and tokens. */
  drawsHazards?: boolean;
  signal?: AbortSignal;
}>;

export type SeedResult = Readonly<{
  seed: number;
  /** The kind of each edit that the oracle has accepted. */
  edits: readonly string[];
  /** The kind of each other event, such as `rollback` or `refused`. */
  events: readonly string[];
  violations: readonly Violation[];
  /** Every edit, write and command, with the command's output. */
  transcript: readonly string[];
}>;

/** The hash of each service in `docker compose config`. */
type Hashes = Readonly<Record<string, string>>;

type Write = Readonly<{ container: Container; mount: DataMount; row: string }>;

class Failure extends Error {
  readonly violations: readonly Violation[];

  constructor(violations: readonly Violation[]) {
    super('the oracle rejected a command');
    this.violations = violations;
  }
}

/** Runs one seed as a stack of its own, until its first violation. Removes the stack afterwards. */
export function runSeed(hosts: EditHosts, options: SeedOptions): Promise<SeedResult> {
  return new Session(hosts, options).run();
}

class Session {
  readonly #hosts: EditHosts;
  readonly #options: SeedOptions;
  readonly #directory: string;
  readonly #author: Author;
  readonly #observer: Observer;
  readonly #random: SeededRandom;
  /** Has a sequence of its own, so that a seed has the same kinds of edits without hazards. */
  readonly #hazards: SeededRandom;
  readonly #carried = new Set<string>();
  readonly #edits: string[] = [];
  readonly #events: string[] = [];
  readonly #transcript: string[] = [];
  readonly #revoked = new Set<string>();
  readonly #foreignValues = new Set<string>();
  /** The contents that `secret rotate` has stored and that the project's files may lack, by secret. */
  readonly #rotated = new Map<string, string>();
  readonly #hashesByRelease = new Map<number, Hashes>();
  #hashes: Hashes = {};
  #state: Snapshot = { containers: [], idle: [], endpoints: {} };
  #rows = 0;
  #token: string | undefined;

  constructor(hosts: EditHosts, options: SeedOptions) {
    const { stack, directory, firstPort } = hosts.allocate();
    this.#hosts = hosts;
    this.#options = options;
    this.#directory = directory;
    this.#random = new SeededRandom(options.seed);
    this.#hazards = new SeededRandom(options.seed + 1).fork();
    const push: Push = (...image) => hosts.push(stack, ...image);
    this.#author = new Author(this.#random.fork(), stack, firstPort, push);
    this.#observer = new Observer(hosts, this.#author);
  }

  async run(): Promise<SeedResult> {
    const { seed, edits, signal } = this.#options;
    let violations: readonly Violation[] = [];
    try {
      await this.#deploy();
      while (this.#edits.length < edits && !signal?.aborted) await this.#step();
    } catch (error) {
      const other = [{ rule: 'broken', text: `the run broke: ${messageOf(error)}` }] as const;
      violations = error instanceof Failure ? error.violations : other;
    }
    const result = { seed, edits: this.#edits, events: this.#events, violations };
    const transcript = [...this.#transcript];
    await this.#shoal(['stack', 'rm', this.#author.stack]);
    return { ...result, transcript };
  }

  async #step(): Promise<void> {
    await this.#writeRows();
    const draw = this.#random.next();
    if (draw < 0.1) return this.#scale();
    if (draw < 0.2) return this.#rollBack();
    if (draw < 0.25) return this.#rotate();
    if (draw < 0.3) return this.#changeAsColleague();
    const count = this.#random.between(1, MAX_EDITS_PER_DEPLOYMENT);
    const edits = Array.from({ length: count }, () => editAtRandom(this.#author));
    if (this.#options.drawsHazards && this.#hazards.chance(0.6))
      edits.push(editTraffic(this.#author));
    this.#transcript.push(...edits.map(({ text }) => `# ${text}`));
    const isDeployed = await this.#deploy();
    this.#edits.push(...edits.map(({ kind }) => kind));
    if (!isDeployed || !this.#options.drawsHazards) return;
    const hazard = this.#hazards.next();
    if (hazard < 0.3) await this.#deployBrokenVersion();
    else if (hazard < 0.45) await this.#deployWithoutRegistry();
    else if (hazard < 0.7) await this.#editWrittenBind();
  }

  /** Deploys a broken version of one service beside harmless changes. The command must fail, and leave the stack as it was. */
  async #deployBrokenVersion(): Promise<void> {
    const [author, random, before] = [this.#author, this.#hazards, this.#state];
    const working = structuredClone(author.project);
    const running = author.project.services.filter(({ name }) => !before.idle.includes(name));
    const fault = random.pick(FAULTS);
    const candidates = running.filter(fault.appliesTo);
    if (candidates.length === 0) return;
    const service = random.pick(candidates);
    fault.plant(service, author);
    const other = random.pick(running);
    author.addVariable(other);
    this.#transcript.push(
      `# deploy a version of ${service.name} that ${fault.title}, and add a variable to ${other.name}`,
    );
    const [secret] = random.chance(0.3) ? other.secrets : [];
    if (secret !== undefined) {
      this.#transcript.push(`# also change ./${secret}`);
      working.files[secret] = author.value();
      author.project.files[secret] = working.files[secret];
    }
    this.#writeProject();
    author.project = working;
    const [earlier] = await this.#releases();
    const { code, output } = await this.#shoal(['deploy', FAULT_TIMEOUT], await this.#drawToken());
    if (code !== 1) {
      const text = `the deployment exited with ${code}, although ${service.name} ${fault.title}`;
      throw new Failure([{ rule: 'not-served', text }]);
    }
    const unanswered = await this.#observer.unanswered(Object.keys(before.endpoints));
    this.#state = await this.#observer.settled();
    // A secret that is not rolled back needs a new container.
    const isUntouched = fault.keepsContainers && !service.secrets.includes(secret ?? '');
    const violations = checkFailure({
      ...{ stack: author.stack, output, before, after: this.#state, unanswered },
      untouched: isUntouched ? service.name : undefined,
    });
    if (violations.length > 0) throw new Failure(violations);
    const [undo] = await this.#releases();
    if (undo && undo.Number !== earlier?.Number)
      this.#hashesByRelease.set(undo.Number, this.#hashes);
    this.#events.push(`version that ${fault.title}`);
  }

  /** Moves a tag and sets a variable, and deploys them while the registry fails. Deploys again once it has recovered. */
  async #deployWithoutRegistry(): Promise<void> {
    const [author, random] = [this.#author, this.#hazards];
    const service = random.pick(author.project.services);
    const fault = random.pick(['limited', 'limited', 'down'] as const);
    this.#transcript.push(
      `# move ${service.image} and add a variable, while the registry is ${fault}`,
    );
    author.push(service.image, author.imageVolume(service.image));
    author.addVariable(service);
    const args = ['deploy', TIMEOUT, ...(random.chance(0.5) ? ['--pull=always'] : [])];
    this.#hosts.faults.set(author.stack, fault);
    await this.#checked(args).finally(() => this.#hosts.faults.delete(author.stack));
    this.#transcript.push('# the registry has recovered');
    await this.#redeploy(args, 'registry failure');
  }

  /** Changes a file of the project in a bind, after the service has written to that bind. */
  async #editWrittenBind(): Promise<void> {
    const author = this.#author;
    const binds = author.project.services.flatMap(({ name, mounts }) =>
      mounts.filter(({ kind }) => kind === 'bind').map((mount) => ({ name, ...mount })),
    );
    if (binds.length === 0) return;
    const { name, source, path } = this.#hazards.pick(binds);
    const writes = this.#state.containers
      .filter(({ service }) => service === name)
      .flatMap((container) =>
        container.mounts
          .filter((one) => one.path === path && one.isWritable)
          .map((mount) => ({ container, mount, row: `row${++this.#rows}` })),
      );
    await this.#write(writes);
    this.#transcript.push(`# change ./${source}/${SEED_FILE} after ${name} has written to ${path}`);
    author.project.files[`${source}/${SEED_FILE}`] = author.value();
    await this.#redeploy(['deploy', TIMEOUT], 'edit of a written bind');
  }

  async #redeploy(args: readonly string[], event: string): Promise<void> {
    this.#record(await this.#attempt(args, this.#hazards.fork()));
    this.#events.push(event);
  }

  /** Returns the token of the stack's operator for some of the commands. */
  async #drawToken(): Promise<string | undefined> {
    if (!this.#options.drawsHazards || !this.#hazards.chance(0.35)) return undefined;
    const { cli } = this.#options;
    this.#token ??= await this.#hosts.createToken(cli, this.#author.stack, this.#directory);
    return this.#token;
  }

  /** Throws unless the plan of a token has the findings of the administrator's. */
  async #comparePlans(token: string): Promise<void> {
    const findingsOf = async (user?: string) => {
      const args = ['stack', 'diff', '--prune', '--format=json'];
      const { output } = await this.#hosts.shoal(this.#options.cli, this.#directory, args, user);
      const json = output.slice(output.search(/^\{/m), output.lastIndexOf('}') + 1);
      const { plan } = JSON.parse(json) as { plan: Readonly<{ code: string; service?: string }>[] };
      // Each of the two users is warned about the releases of the other.
      const own = plan.filter(({ code }) => code !== 'change-overwritten');
      return own
        .map(({ code, service }) => `${code} ${service}`)
        .sort()
        .join(', ');
    };
    const [ofAdmin, ofToken] = [await findingsOf(), await findingsOf(token)];
    this.#events.push('plan of a token');
    if (ofAdmin === ofToken) return;
    const text = `the administrator's plan has "${ofAdmin}", but that of the token has "${ofToken}"`;
    throw new Failure([{ rule: 'token', text }]);
  }

  /** Writes to most mounts. The others may stay unwritten, and the plan must not rely on a periodic report. */
  async #writeRows(): Promise<void> {
    // The number of containers must not shift the sequence of edits.
    const random = this.#random.fork();
    const containers = this.#state.containers.toSorted(
      (a, b) => a.service.localeCompare(b.service) || a.slot - b.slot,
    );
    const writes = containers.flatMap((container) =>
      container.mounts
        .filter(({ isWritable }) => random.chance(0.6) && isWritable)
        .map((mount) => ({ container, mount, row: `row${++this.#rows}` })),
    );
    await this.#write(writes);
  }

  /** Writes rows at the same moment. The first write to a bind restarts its other users, which is no effect of the next command. */
  async #write(writes: readonly Write[]): Promise<void> {
    if (writes.length === 0) return;
    for (const { container, mount, row } of writes) {
      const { service, slot, host } = container;
      this.#transcript.push(`  (${service}.${slot} on ${host} writes ${row} to ${mount.volume})`);
    }
    await Promise.all(
      writes.map((each) => this.#observer.write(each.container, each.mount, each.row)),
    );
    const rowsOf = (mount: DataMount) =>
      writes.flatMap((one) => (one.mount === mount ? one.row : []));
    const containers = this.#state.containers.map((container) => ({
      ...container,
      mounts: container.mounts.map((one) => ({ ...one, rows: [...one.rows, ...rowsOf(one)] })),
    }));
    await this.#awaitCopies({ ...this.#state, containers });
  }

  /** Waits until the rows of a snapshot are visible or reported. Then gives up those that were left behind, as `status` offers. */
  async #awaitCopies(before: Snapshot): Promise<void> {
    let violations: Violation[] = [];
    const isExplained = async () => {
      this.#state = await this.#observer.settled();
      violations = checkCopies(before, this.#state, await this.#observer.problems());
      return violations.length === 0;
    };
    await until('the copies to be joined or reported', isExplained, COPIES_MS).catch((error) => {
      throw violations.length > 0 ? new Failure(violations) : error;
    });
    const isResolved = async () => {
      const left = (await this.#observer.problems()).find(
        ({ kind }) => kind === 'data-left-behind',
      );
      const [, command] = /"shoal ([^"]+)" to (?:keep|continue)/.exec(left?.remedy ?? '') ?? [];
      if (command === undefined) return left === undefined;
      this.#transcript.push(`# status reports that ${left?.service} has ${left?.cause}`);
      this.#events.push('followed data-left-behind');
      await this.#shoal(command.split(' '));
      return false;
    };
    await until('the remedy to end data-left-behind', isResolved, COPIES_MS);
  }

  /** Returns false if the user has given up. */
  async #deploy(): Promise<boolean> {
    const random = this.#random.fork();
    const flags = [
      ...(random.chance(0.6) ? ['--prune'] : []),
      ...(random.chance(0.1) ? ['--pull=always'] : []),
      ...(random.chance(0.1) ? ['--keep-data'] : []),
    ];
    const isDeployed = await this.#attempt(['deploy', TIMEOUT, ...flags], random);
    this.#record(isDeployed);
    return isDeployed;
  }

  /** Keeps the project as a version, or returns to the last version. */
  #record(isDeployed: boolean): void {
    const author = this.#author;
    if (isDeployed) {
      author.versions.push(structuredClone(author.project));
    } else {
      this.#transcript.push('# return to the version that was deployed last');
      author.project = structuredClone(author.versions.at(-1) ?? author.project);
    }
  }

  async #scale(): Promise<void> {
    const random = this.#random.fork();
    const { containers, idle } = this.#state;
    const service = random.pick(
      [...new Set(containers.map((each) => each.service)), ...idle].sort(),
    );
    const replicas = random.chance(0.1) ? 0 : random.between(1, MAX_REPLICAS);
    await this.#attempt(['scale', `${service}=${replicas}`], random);
    const entry = this.#author.project.services.find(({ name }) => name === service);
    if (random.chance(0.5) && entry?.replicas !== undefined) {
      this.#transcript.push(`# copy the new count to the file`);
      entry.replicas = replicas;
    }
  }

  async #rollBack(): Promise<void> {
    const random = this.#random.fork();
    const earlier = (await this.#releases()).slice(1, 6).filter(({ State }) => State !== 'failed');
    if (earlier.length === 0) return;
    const to = random.chance(0.5) ? [`--to=${random.pick(earlier).Number}`] : [];
    await this.#attempt(['rollback', TIMEOUT, ...to], random);
  }

  async #rotate(): Promise<void> {
    const random = this.#random.fork();
    const secrets = this.#state.containers.flatMap((each) => Object.entries(each.secrets)).sort();
    if (secrets.length === 0) return;
    const [name, replaced] = random.pick(secrets);
    const { stack, project } = this.#author;
    const [content, file] = [this.#author.value(), `${this.#directory}.secret`];
    writeFileSync(file, content);
    const { code } = await this.#shoal(['secret', 'rotate', TIMEOUT, `${stack}_${name}`, file]);
    if (code !== 0) throw new Error(`cannot rotate ${name}`);
    this.#revoked.add(replaced);
    this.#rotated.set(name, content);
    if (random.chance(0.3)) project.files[name] = content;
    this.#events.push('secret rotate');
    this.#state = await this.#observer.settled();
  }

  /** Sets a variable as `docker service update --env-add` does. */
  async #changeAsColleague(): Promise<void> {
    const random = this.#random.fork();
    const services = await this.#observer.list<ServiceJson[]>('services');
    services.sort((a, b) => a.Spec.Name.localeCompare(b.Spec.Name));
    const { ID, Version, Spec } = random.pick(services);
    const container = Spec.TaskTemplate.ContainerSpec;
    const earlier = container?.Env ?? [];
    const name = random.pick([this.#author.name('HOTFIX'), ...earlier]).replace(/=.*/, '');
    const value = this.#author.value();
    const Env = [...earlier.filter((entry) => !entry.startsWith(`${name}=`)), `${name}=${value}`];
    const TaskTemplate = { ...Spec.TaskTemplate, ContainerSpec: { ...container, Env } };
    this.#transcript.push(`$ docker service update --env-add ${name}=${value} ${Spec.Name}`);
    const path = `/services/${ID}/update?version=${Version.Index}`;
    await this.#hosts.request(this.#hosts.manager, 'POST', path, { ...Spec, TaskTemplate });
    this.#foreignValues.add(value);
    this.#events.push("someone else's change");
    this.#state = await this.#observer.settledWith(Spec.Name, name, value);
  }

  /** Runs a command, and usually follows its refusal. Returns false if the user gives up instead. */
  async #attempt(command: readonly string[], random: SeededRandom): Promise<boolean> {
    const [givesUp, insists] = [random.chance(0.15), random.chance(0.3)];
    const args = random.chance(0.05) && command[0] !== 'scale' ? [...command, ALLOW] : command;
    const { code, output } = await this.#checked(args);
    if (code === 0) return true;
    if (givesUp) return false;
    const remedies = remediesIn(output, insists);
    await this.#follow(remedies);
    const kept = args.filter((arg) => !remedies.dropped.includes(arg));
    const second = await this.#checked([...new Set([...kept, ...remedies.flags])]);
    if (second.code === 0) return true;
    throw new Failure([{ rule: 'refusal', text: 'following the refusal does not succeed' }]);
  }

  /** Does what a refusal suggests before the command is repeated. */
  async #follow({ flags, starts, copies, secrets, networks }: Remedies): Promise<void> {
    const { project, stack } = this.#author;
    for (const [present, name] of networks) {
      this.#transcript.push(`# give the network ${present} the name ${name}`);
      this.#events.push("followed the network's remedy");
      for (const [key, network] of Object.entries(project.networks))
        if (name && networkName(project, stack, key) === present) network.name = name;
    }
    if (starts.length > 0) await this.#checked(['scale', ...starts]);
    for (const command of copies) await this.#save(command);
    for (const secret of secrets) {
      const name = secret.replace(`${this.#author.stack}_`, '');
      this.#transcript.push(`# copy the rotated content to ./${name}`);
      this.#events.push("followed the secret's remedy");
      this.#author.project.files[name] = this.#rotated.get(name) ?? '';
    }
    this.#events.push(...flags.map((flag) => `followed ${flag}`));
  }

  /** Runs a suggested `shoal cp SERVICE:PATH DIRECTORY`. Throws unless the copy has the rows of that path. */
  async #save([verb = '', source = '']: readonly string[]): Promise<void> {
    const directory = join(this.#directory, 'saved');
    rmSync(directory, { recursive: true, force: true });
    const { code } = await this.#shoal([verb, source, directory]);
    const isSaved = this.#state.containers.some(({ service, mounts }) =>
      mounts.some(
        ({ path, rows }) =>
          source === `${this.#author.stack}_${service}:${path}` &&
          isDeepStrictEqual(rowsIn(directory), rows),
      ),
    );
    if (code !== 0 || !isSaved)
      throw new Failure([
        { rule: 'refusal', text: `the suggested command does not save ${source}` },
      ]);
    this.#events.push('followed shoal cp');
  }

  /** Runs a command. If it fails on a conflict that only its copy of a volume has revealed, follows that message too. */
  async #completed(args: readonly string[], token: string | undefined): Promise<Result> {
    const first = await this.#shoal(args, token);
    if (first.code === 0 || args[0] !== 'deploy' || !hasCopiedConflict(first.output)) return first;
    this.#events.push('conflict in a copy');
    const second = await this.#shoal([...args, OVERWRITE], token);
    return { ...second, output: first.output + second.output };
  }

  /** Runs `deploy`, `scale` or `rollback`. Throws if the oracle rejects the result. */
  async #checked(args: readonly string[]): Promise<Result> {
    this.#writeProject();
    const objects = await this.#objects();
    const token = await this.#drawToken();
    if (token && args[0] === 'deploy' && this.#hazards.chance(0.5)) await this.#comparePlans(token);
    const result = await this.#completed(args, token);
    const before = this.#state;
    this.#state = await this.#observer.settled();
    const violations =
      result.code === 0
        ? await this.#checkSuccess(args, result.output, before)
        : checkRefusal(before, this.#state, result.output);
    if (result.code !== 0) {
      for (const object of (await this.#objects()).filter((each) => !objects.includes(each)))
        violations.push({ rule: 'refusal', text: `the refused command left ${object}` });
    }
    if (violations.length > 0) throw new Failure(violations);
    // A destructive change has named the rows that it gives up.
    if (result.code === 0) await this.#awaitCopies(args.includes(ALLOW) ? this.#state : before);
    this.#events.push(result.code === 0 ? (args[0] ?? '') : 'refused');
    return result;
  }

  async #checkSuccess(args: readonly string[], output: string, before: Snapshot) {
    const { stack, project } = this.#author;
    const [isDeployment, after] = [args[0] === 'deploy', this.#state];
    const [newest] = await this.#releases();
    const earlier = this.#hashes;
    if (isDeployment) this.#hashes = { ...earlier, ...(await this.#composeHashes()) };
    if (args[0] === 'rollback')
      this.#hashes = { ...earlier, ...this.#hashesByRelease.get(newest?.RollbackTo ?? 0) };
    if (newest && !this.#hashesByRelease.has(newest.Number))
      this.#hashesByRelease.set(newest.Number, this.#hashes);
    const pinned = project.services.filter(
      ({ image, alwaysPulls }) => image.startsWith(OFFICIAL_IMAGE) && !alwaysPulls,
    );
    const violations = checkSuccess({
      ...{ stack, output, before, after },
      allowsDestructive: args.includes(ALLOW),
      files: isDeployment
        ? ['compose.yaml', ...(project.hasOverrideFile ? [OVERRIDE_FILE] : [])]
        : [],
      keptRows: rowsOnDisk(before),
      revoked: this.#revoked,
      foreignValues: this.#foreignValues,
      recreated: new Set(
        Object.keys(earlier).filter((name) => earlier[name] !== this.#hashes[name]),
      ),
      pinned: new Set(
        isDeployment && !args.includes('--pull=always') ? pinned.map(({ name }) => name) : [],
      ),
    });
    for (const source of carriedBinds(output)) this.#carried.add(source);
    if (isDeployment) {
      const [{ builds }, reports] = [this.#author, await this.#observer.reports()];
      const carried = this.#carried;
      violations.push(...checkServed({ stack, project, args, output, builds, carried, reports }));
    }
    // A content that the user has knowingly brought back is the current one again.
    for (const content of after.containers.flatMap(({ secrets }) => Object.values(secrets)))
      this.#revoked.delete(content);
    // A service without replicas has no container that shows the content.
    const plan = new Announcement(output, stack);
    for (const name of isDeployment && args.includes(ALLOW) ? this.#rotated.keys() : [])
      if (plan.callsDestructive(name)) this.#revoked.delete(project.files[name] ?? '');
    return violations;
  }

  async #shoal(given: readonly string[], token?: string): Promise<Result> {
    // The oracle checks that the warnings are printed, so the user accepts them.
    const asks = /^(deploy|rollback|scale|secret rotate) /.test(`${given.join(' ')} `);
    const args = asks ? [...given, '--yes'] : given;
    const result = await this.#hosts.shoal(this.#options.cli, this.#directory, args, token);
    if (token) this.#events.push('command with a token');
    const status = result.code === 0 ? '' : `[exit code ${result.code}]`;
    this.#transcript.push(
      `$ ${token ? 'SHOAL_TOKEN=... ' : ''}shoal ${args.join(' ')}`,
      `${result.output}${status}`.trimEnd(),
    );
    return result;
  }

  #writeProject(): void {
    rmSync(this.#directory, { recursive: true, force: true });
    for (const [name, text] of Object.entries(filesOf(this.#author.project, this.#author.stack))) {
      mkdirSync(dirname(join(this.#directory, name)), { recursive: true });
      writeFileSync(join(this.#directory, name), text);
    }
  }

  async #composeHashes(): Promise<Hashes> {
    const options = { ...BOUNDS, cwd: this.#directory, env: { HOME: this.#directory } };
    const { stdout } = await promisify(execFile)(COMPOSE, ['config', '--hash', '*'], options);
    const lines = stdout.trim().split('\n');
    return Object.fromEntries(lines.map((line) => line.split(' ')));
  }

  /** Returns the releases, newest first. */
  #releases(): Promise<ReleaseJson[]> {
    const path = `/stacks/${this.#author.stack}/releases`;
    return this.#hosts.request<ReleaseJson[]>(this.#hosts.manager, 'GET', path);
  }

  /** Describes the stack's objects, in order to notice what a refused command has created or changed. */
  async #objects(): Promise<string[]> {
    type Named = Readonly<{ Name?: string; Spec?: object }>;
    const kinds = ['services', 'secrets', 'configs', 'networks'];
    const lists = await Promise.all(kinds.map((kind) => this.#observer.list<Named[]>(kind)));
    return lists.flat().map(({ Name, Spec }) => Name ?? JSON.stringify(Spec));
  }
}
