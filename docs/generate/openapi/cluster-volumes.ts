import {
  detachRequest,
  expandRequest,
  promoteRequest,
  snapshotRequest,
} from '../../../agent/api/engine/routes/cluster-volumes.ts';
import { COPY_DISKS, COPY_LINKS } from '../../../shared/model/volume/copy-state.ts';
import { DONE, type Operation, returns, type Section } from './operation.ts';
import {
  array,
  boolean,
  fromCodec,
  integer,
  object,
  oneOf,
  openObject,
  ref,
  string,
  stringMap,
  time,
} from './schema.ts';
import { VERSION } from './services.ts';

const READS = { role: 'viewer', isScoped: true, extendsDocker: true } as const;
const CHANGES = { role: 'operator', isScoped: true } as const;
const LOCAL = 'Local volumes require the hosts permission.';
const ACCEPTED: Operation['responses'] = returns(
  'The request is stored. Inspect the volume to follow its progress.',
  ref('Volume'),
  202,
);

export const CLUSTER_VOLUMES: Section = {
  name: 'Cluster volumes',
  description: 'CSI volumes and replicated volumes.',
  schemas: {
    ClusterVolumeSpec: openObject({
      'Source?': object(
        {
          Volume: string('ID or name of a volume.'),
          Snapshot: string('ID or name of its snapshot.'),
        },
        "The snapshot that provides the volume's initial content.",
      ),
    }),
    Volume: openObject({
      'ClusterVolume?': openObject({
        Spec: ref('ClusterVolumeSpec'),
        'Problem?': string('Why the volume cannot be created, expanded, used or deleted.'),
        'PendingDelete?': boolean('True until the data of a removed volume is deleted.'),
        'Expanding?': boolean('True until the volume has its requested size.'),
        'PublishStatus?': array(
          openObject({ 'Problem?': string('Why the state does not advance.') }),
        ),
        'Snapshots?': array(
          object({
            ID: string(),
            Name: string(),
            CreatedAt: time(),
            SizeBytes: integer(),
            Ready: boolean('True once a volume can be created from the snapshot.'),
            'PendingDelete?': boolean(),
            'Problem?': string('Why the snapshot cannot be created or deleted.'),
          }),
        ),
        'Replication?': object({
          Copies: array(string(), 'IDs of the nodes that hold a copy.'),
          Current: array(string(), 'The copies that are known to have every acknowledged write.'),
          Primary: string('The node that can mount the volume, or empty.'),
          'Promoting?': string(
            'The node that has yet to check and apply the promotion of its copy.',
          ),
          States: array(
            object({
              NodeID: string(),
              Disk: oneOf([...COPY_DISKS, 'unknown']),
              Link: oneOf([...COPY_LINKS, 'unknown']),
              'SizeBytes?': integer('The size of the device.'),
              'Resync?': object({ RemainingBytes: integer(), TotalBytes: integer() }),
            }),
            "The last reported state of each copy. It is unknown while the copy's node is down.",
          ),
        }),
      }),
    }),
  },
  operations: {
    'GET /volumes': {
      id: 'VolumeList',
      summary: 'List volumes',
      description: LOCAL,
      ...READS,
      responses: returns('The volumes.', openObject({ Volumes: array(ref('Volume')) })),
    },
    'GET /volumes/{name}': {
      id: 'VolumeInspect',
      summary: 'Inspect a volume',
      description: LOCAL,
      ...READS,
      responses: returns('The volume.', ref('Volume')),
    },
    'POST /volumes/create': {
      id: 'VolumeCreate',
      summary: 'Create a volume',
      description: `The driver \`replicated\` and running CSI drivers create a cluster volume even without a spec. ${LOCAL}`,
      ...CHANGES,
      extendsDocker: true,
      body: { schema: openObject({ 'ClusterVolumeSpec?': ref('ClusterVolumeSpec') }) },
      responses: returns('The volume.', ref('Volume'), 201),
    },
    'PUT /volumes/{name}': {
      id: 'VolumeUpdate',
      summary: 'Update a cluster volume',
      ...CHANGES,
      extendsDocker: true,
      query: { version: VERSION },
      body: {
        schema: openObject({
          'Labels?': stringMap('Replaces all labels.'),
          'Secrets?': array(
            object({ Key: string(), Secret: string('ID or name of a secret.') }),
            'Replaces all secrets that are passed to the CSI driver.',
          ),
        }),
      },
      responses: DONE,
    },
    'POST /volumes/{name}/expand': {
      id: 'VolumeExpand',
      summary: 'Increase the size of a cluster volume',
      ...CHANGES,
      body: {
        schema: fromCodec(expandRequest, {
          RequiredBytes: 'The new size.',
          LimitBytes:
            'If present, the request changes only the limit of a replicated volume. 0 removes it.',
        }),
      },
      responses: ACCEPTED,
    },
    'POST /volumes/{name}/snapshots': {
      id: 'VolumeSnapshotCreate',
      summary: 'Create a snapshot of a CSI volume',
      ...CHANGES,
      body: {
        schema: fromCodec(snapshotRequest, { Name: "Unique among the volume's snapshots." }),
      },
      responses: ACCEPTED,
    },
    'DELETE /volumes/{name}/snapshots/{snapshot}': {
      id: 'VolumeSnapshotDelete',
      summary: 'Remove a snapshot',
      ...CHANGES,
      responses: ACCEPTED,
    },
    'POST /volumes/{name}/detach': {
      id: 'VolumeDetach',
      summary: 'Release a CSI volume from a node that is turned off',
      description: 'If the node still writes to the volume, a second writer corrupts the data.',
      role: 'admin',
      body: { schema: fromCodec(detachRequest, { Node: 'ID or name of the node.' }) },
      responses: ACCEPTED,
    },
    'POST /volumes/{name}/promote': {
      id: 'VolumePromote',
      summary: 'Declare one copy of a replicated volume current',
      role: 'admin',
      body: {
        schema: fromCodec(promoteRequest, {
          Node: 'ID or name of the node whose copy is kept.',
          AcceptDataLoss:
            'Confirms the loss of the writes that only the other copy has. If false, the error describes that loss.',
        }),
      },
      responses: ACCEPTED,
    },
  },
};
