// The operations that move, back up and restore volumes.
import { mkdirSync, writeFileSync } from 'node:fs';
import type { VolumeLocationJson } from '../../../shared/docker/api/volume-location.ts';
import type { SeededRandom } from '../../sim/random.ts';
import { PASSPHRASE, Refusal } from './admin.ts';
import { type Context, type Lane, verify } from './operator.ts';
import { etcdVolume, IMAGES, ROWS_VOLUME, SLOTS, UPLOADS_VOLUME, VOLUMES } from './stack.ts';
import { lostWrites } from './verdict.ts';
import { parseListing } from './workload.ts';

/** The volumes with backups, and the arguments of `docker run` that list the contents of a restored copy. */
const BACKED_UP = [
  { volume: ROWS_VOLUME, store: 'rows', list: `/pgdata -u 999 ${IMAGES.shop} restored-rows` },
  {
    volume: UPLOADS_VOLUME,
    store: 'uploads',
    list: `/uploads -e REQUEST_METHOD=GET ${IMAGES.shop} /www/cgi-bin/uploads`,
  },
] as const;

type StoredBackup = Readonly<{ Name: string; Volume: string; Time: string }>;

export function dataLane(context: Context): Lane {
  let restores = 0;
  return {
    pauseMs: 60_000,
    operations: [
      ['volume move', (random) => move(context, random)],
      ['volume move', (random) => move(context, random)],
      ['backup', () => backUp(context)],
      ['restore', (random) => restore(context, random, `restored-${++restores}`)],
    ],
  };
}

/** Sets a schedule whose time never comes during a run. `backup now` and upgrades use its target. */
export async function configureBackups({ admin, directory }: Context): Promise<void> {
  mkdirSync(`${directory}/backups`);
  writeFileSync(`${directory}/passphrase`, PASSPHRASE);
  await admin.docker('secret create backup-key passphrase');
  const volumes = BACKED_UP.map(({ volume }) => `--volume ${volume}`).join(' ');
  await admin.shoal(
    `backup schedule @yearly --to ${directory}/backups --passphrase-secret backup-key --keep 5 ${volumes}`,
  );
}

async function move(
  { admin, hosts, drainedUntilMs }: Context,
  random: SeededRandom,
): Promise<string> {
  const startMs = Date.now();
  const volume = random.pick(VOLUMES);
  const read = () => admin.get<VolumeLocationJson[]>('/cluster/volume-locations');
  // A node runs at most one member of etcd.
  const members = SLOTS.map(etcdVolume);
  const exclusive = members.includes(volume) ? members : [volume];
  const taken = (await read())
    .filter(({ Volume }) => exclusive.includes(Volume))
    .map(({ NodeName }) => NodeName);
  const to = random.pick(hosts.hosts.filter((host) => !taken.includes(host)));
  await admin.shoal(
    `volume move ${volume} --to ${to}${random.chance(0.5) ? ' --remove-source' : ''}`,
  );
  const nodes = (await read())
    .filter(({ Volume }) => Volume === volume)
    .map(({ NodeName }) => NodeName);
  // A drain can take the volume away again before it is read.
  const wasDrained = (drainedUntilMs.get(to) ?? 0) > startMs;
  verify(
    nodes.join() === to || wasDrained,
    `${volume} is on ${nodes.join(' and ')} instead of ${to}`,
  );
  return `${volume} to ${to}`;
}

async function backUp(context: Context): Promise<string> {
  const before = (await storedBackups(context)).map(({ Name }) => Name);
  await context.admin.shoal('backup now');
  const added = (await storedBackups(context)).filter(({ Name }) => !before.includes(Name));
  for (const volume of ['', ...BACKED_UP.map(({ volume }) => volume)])
    verify(
      added.some(({ Volume }) => Volume === volume),
      `there is no new backup of ${volume || 'the cluster'}`,
    );
  return `${added.length} files`;
}

/** Restores the newest backup of a volume into `copy`, and checks that it has every write from before the backup. */
async function restore(context: Context, random: SeededRandom, copy: string): Promise<string> {
  const { admin, hosts, nemesis, workload, signal } = context;
  const { volume, store, list } = random.pick(BACKED_UP);
  const host = random.pick(hosts.hosts);
  const newest = async () =>
    (await storedBackups(context)).findLast(({ Volume }) => Volume === volume);
  if ((await newest()) === undefined) await backUp(context);
  const backup = await newest();
  if (backup === undefined) throw new Error(`the backup of ${volume} has disappeared`);
  const generation = hosts.replacements.get(host);
  try {
    await admin.shoal(`backup restore ${backup.Name} --node ${host} --volume ${copy}`);
    const listing = await nemesis.withoutFaults(host, signal, async () => {
      if (hosts.replacements.get(host) !== generation) throw new Refusal(`${host} was replaced`);
      // An upgrade can restart the daemon meanwhile.
      return admin.patiently(
        `the contents of ${copy}`,
        async () => {
          await admin.docker(`volume inspect ${copy}`, host);
          if ((await admin.docker(`image ls -q ${IMAGES.shop}`, host)) === '')
            await admin.docker('load -q -i images.tar', host);
          await admin.run('docker', `rm -f ${copy}`, host);
          return admin.docker(
            `run --name ${copy} --pull never --network none -v ${copy}:${list}`,
            host,
          );
        },
        90_000,
      );
    });
    const due = workload.acknowledged.filter(
      (write) => write.store === store && write.atMs < Date.parse(backup.Time),
    );
    const lost = lostWrites(due, parseListing(listing));
    verify(lost === undefined, `in ${backup.Name}, ${lost}`);
    return `${due.length} ${store} on ${host}`;
  } finally {
    await admin.patiently(`the removal of ${copy}`, async () => {
      await admin.docker(`rm -f ${copy}`, host);
      await admin.docker(`volume rm -f ${copy}`, host);
    });
  }
}

/** Returns the backups in the target, oldest first. */
async function storedBackups({ admin, hosts, directory }: Context): Promise<StoredBackup[]> {
  const json = await admin.shoal(
    `backup ls --from ${directory}/backups --format json`,
    hosts.hosts[0],
  );
  return (JSON.parse(json) as StoredBackup[]).sort(
    (a, b) => Date.parse(a.Time) - Date.parse(b.Time),
  );
}
