import { MAX_BIND_SOURCES } from '../../../shared/docker/api/bind-sources.ts';
import { DONE, returns, type Section } from './operation.ts';
import { array, boolean, object, ref, string } from './schema.ts';

const SCOPED_OPERATOR = { role: 'operator', isScoped: true } as const;

export const BINDS: Section = {
  name: 'Binds',
  description: 'The routes with which a stack provides its binds. See docs/reference/compose.md.',
  operations: {
    'GET /cluster/bind-sources': {
      id: 'ClusterBindSources',
      summary: 'Find the nodes that have a path or a local volume',
      role: 'viewer',
      query: {
        'source?': array(string(), `Up to ${MAX_BIND_SOURCES} absolute paths or volume names.`),
      },
      responses: returns('The result of each node.', ref('BindSources')),
    },
    'POST /stacks/{name}/binds/compare': {
      id: 'StackBindCompare',
      summary: "Find the conflicts between a version of a bind's files and its volume on the nodes",
      ...SCOPED_OPERATOR,
      body: { schema: ref('BindCompare') },
      responses: returns('The result of each node. Nothing was changed.', ref('BindCopies')),
    },
    'POST /stacks/{name}/binds/prepare': {
      id: 'StackBindPrepare',
      summary: "Store the decisions about the conflicts of a version in a bind's volume",
      description: 'The decisions apply once, when the first task with that version starts.',
      ...SCOPED_OPERATOR,
      body: { schema: ref('BindPreparation') },
      responses: DONE,
    },
    'GET /secrets/{id}/blob': {
      id: 'SecretBlobInspect',
      summary: 'Check whether this manager has the encrypted archive of a secret',
      ...SCOPED_OPERATOR,
      responses: returns('The state of the archive.', object({ Stored: boolean() })),
    },
    'POST /secrets/{id}/blob': {
      id: 'SecretBlobUpload',
      summary: 'Store the encrypted archive of a secret on all managers',
      description: "The SHA-256 of the body must equal the secret's label `shoal.shipped-blob`.",
      ...SCOPED_OPERATOR,
      body: { type: 'application/octet-stream' },
      responses: returns(
        'This manager has stored the archive.',
        object({ Warnings: array(string(), 'The managers that have no copy yet.') }),
      ),
    },
  },
};
