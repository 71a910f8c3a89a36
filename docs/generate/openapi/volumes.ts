import { locationChange } from '../../../agent/api/engine/routes/volume-locations.ts';
import { replacementRequest } from '../../../agent/api/engine/routes/volume-replacements.ts';
import { volumeLabels } from '../../../agent/api/engine/routes/volumes.ts';
import { NO_CONTENT, type Operation, returns, type Section } from './operation.ts';
import { array, boolean, fromCodec, integer, object, ref, string, stringMap } from './schema.ts';

const TAR = 'application/x-tar';
const RESTORED = returns(
  'The archive was restored.',
  object({ Warnings: array(string(), 'Metadata that the file system has rejected.') }),
);

const REPLACEMENT = ref('VolumeReplacement');

const REMOVE: Operation = {
  id: 'VolumeDelete',
  summary: 'Remove a volume',
  extendsDocker: true,
  query: {
    'force?': boolean("As in Docker's API."),
    'unused?': boolean('Fail if the spec of a service uses this copy of a local volume.'),
    'moved?': boolean(
      'The volume has moved to another node, so finished tasks do not block its removal.',
    ),
  },
  responses: NO_CONTENT,
};

const ON_THIS_HOST: Readonly<Record<string, Operation>> = {
  'GET /volumes/{name}/state': {
    id: 'VolumeState',
    summary: "Get a volume's size and the containers that use it",
    responses: returns('The state, even if the volume does not exist.', ref('VolumeState')),
  },
  'GET /volumes/{name}/archive': {
    id: 'VolumeExport',
    summary: "Download a volume's files",
    query: {
      'pause?': boolean('Pause the containers that use the volume while its files are copied.'),
      'framed?': boolean(
        'Use the framing of `shoal backup create volume`, which also carries warnings and errors.',
      ),
    },
    responses: {
      200: {
        description: 'A tar archive.',
        type: TAR,
        headers: { 'X-Shoal-Volume-Users': string('The running containers that use the volume.') },
      },
    },
  },
  'POST /volumes/{name}/archive': {
    id: 'VolumeImport',
    summary: 'Restore a tar archive into a new or empty volume',
    description: 'The archive can be compressed. If the request fails, nothing changes.',
    query: {
      'label?': array(string(), 'Labels for a new volume, as `KEY=VALUE`.'),
      'layout?': string(
        '`from-bind` restores the backup of a bind into a named volume, and `to-bind` does the reverse.',
      ),
    },
    body: { type: TAR },
    responses: RESTORED,
  },
  'DELETE /volumes/{name}': REMOVE,
};

const OF_OWNER = {
  role: 'operator',
  isScoped: true,
  description:
    'Without the hosts permission, `unused` is always set and the other parameters are ignored.',
} as const;

/** A manager relays each of the routes above to any node. */
const ON_ANY_NODE = Object.entries(ON_THIS_HOST).map(([pattern, each]): [string, Operation] => [
  pattern.replace(' ', ' /nodes/{node}'),
  {
    ...each,
    ...(each === REMOVE && OF_OWNER),
    id: `Node${each.id}`,
    summary: `${each.summary}, on any node`,
    extendsDocker: false,
  },
]);

export const VOLUMES: Section = {
  name: 'Volumes',
  description: 'Backup and transfer of volumes. The routes below `/nodes` require a manager.',
  schemas: {
    VolumeState: object({
      Present: boolean('Whether the volume exists.'),
      Labels: stringMap(),
      Folder: boolean(
        'Whether the volume is a plain directory, and not a device or plugin volume.',
      ),
      Empty: boolean(),
      'MovedTo?': string('For an outdated copy, the node that its data moved to.'),
      UsedBytes: integer('Disk usage, excluding holes in sparse files.'),
      FreeBytes: integer('Free space on the disk that holds the volumes.'),
      Users: array(
        object({ ID: string(), Name: string(), Running: boolean() }),
        'The containers that use the volume.',
      ),
    }),
  },
  operations: {
    'GET /cluster/volumes': {
      id: 'VolumeOverview',
      summary: 'List the volumes of all nodes with their usage and health',
      description:
        'Local and plugin volumes require the hosts permission. A host that is not a manager lists only its own volumes.',
      role: 'viewer',
      isScoped: true,
      query: {
        'cluster?': boolean('List only cluster volumes.'),
        'backups?': boolean('On a manager, add `Users`, `Backup` and `HostPaths`.'),
        'unused?': boolean('With `backups`, add `Unused`, unless the caller has a scope.'),
        'skipSizes?': boolean('Do not measure local volumes.'),
      },
      responses: returns('The volumes.', ref('VolumeOverview')),
    },
    'POST /volumes/{name}/labels': {
      id: 'VolumeAddLabels',
      summary: 'Add labels to a volume of this host',
      description: 'A label replaces an existing one with the same key. Other labels are kept.',
      body: { schema: fromCodec(volumeLabels, { Labels: 'The labels to add.' }) },
      responses: NO_CONTENT,
    },
    'GET /cluster/volume-locations': {
      id: 'VolumeLocationList',
      summary: 'List which nodes have the local volumes of services',
      query: { 'volume?': string("A volume's name."), 'node?': string("A node's ID.") },
      responses: returns('The records.', array(ref('VolumeLocation'))),
    },
    'POST /cluster/volume-locations/{name}': {
      id: 'VolumeLocationChange',
      summary: 'Choose the current copy of a local volume, or move the volume',
      body: {
        schema: fromCodec(locationChange, {
          Action:
            '`use` makes the volume on `Node` current. `restored` does the same unless a task uses another copy. `empty` starts without the data of a lost node. `move` starts a move to `Node`, and `cancel` ends it.',
          Node: 'An ID or hostname.',
          From: 'The current node, if services use separate volumes with this name.',
          AllowDowntime:
            'For `move`, whether tasks stop even if their services then have too few ready replicas.',
        }),
      },
      responses: returns('The records that changed.', array(ref('VolumeLocation'))),
    },
    'GET /cluster/backups': {
      id: 'BackupList',
      summary: "List the cluster's backups in the schedule's target",
      query: {
        'volume?': string('Lists only the backups of this volume.'),
        'backup?': string('Lists only this backup of a volume, and reads its `CopiedAt`.'),
      },
      responses: returns(
        'The newest 10,000 backups, the newest first.',
        array(ref('StoredBackup')),
      ),
    },
    'GET /cluster/replication': {
      id: 'ClusterReplication',
      summary: 'Report which nodes can hold copies of replicated volumes',
      role: 'viewer',
      responses: returns('The state of each node.', array(ref('ReplicationNode'))),
    },
    'GET /cluster/volume-replacements': {
      id: 'VolumeReplacementList',
      summary: "List the replacements of volumes' content",
      responses: returns(
        'Those in progress and the last 20 others, the oldest first.',
        array(REPLACEMENT),
      ),
    },
    'POST /cluster/volume-replacements': {
      id: 'VolumeReplacementCreate',
      summary: 'Start or cancel the replacement of the content of volumes',
      body: {
        schema: fromCodec(replacementRequest, {
          ID: '8 to 32 lowercase letters and digits. A repeated request with the same ID changes nothing. The default is random.',
          Cancel:
            'Cancels the replacement with this ID, unless it is already swapping the volumes.',
          Volumes:
            'The volumes that are replaced together. Without `Backup` and `FromVolume`, a volume is emptied.',
          Volume: 'The name of a local or replicated volume.',
          ConvertTo:
            '`replicated` or `local` changes the kind of the volume, and keeps its content.',
          Labels: 'The labels of a volume that becomes replicated.',
          SizeBytes: 'Its minimum size. The default follows from its content.',
          LimitBytes: 'The size beyond which it does not grow.',
          Node: 'An ID or hostname. The default is the node that has the volume.',
          Backup: "The name of a backup in the schedule's target.",
          FromVolume: 'An unused volume on the same node, which is renamed.',
        }),
      },
      responses: returns('The replacement, which the leader carries out.', REPLACEMENT),
    },
    'POST /cluster/volumes/{name}/archive': {
      id: 'ClusterVolumeImport',
      summary: 'Restore a tar archive into an empty cluster volume',
      description: 'A running task must have the volume mounted. The archive can be compressed.',
      body: { type: TAR },
      responses: RESTORED,
    },
    ...ON_THIS_HOST,
    'DELETE /volumes/{name}': {
      ...REMOVE,
      description:
        'A local volume requires the hosts permission. Forcing the removal of a cluster volume requires the admin role.',
      role: 'operator',
      isScoped: true,
      query: { ...REMOVE.query, 'local?': boolean('Do not look for a cluster volume.') },
    },
    ...Object.fromEntries(ON_ANY_NODE),
  },
};
