import { dump } from 'js-yaml';
import { OPERATOR_ROUTES, UNRESTRICTED_ROUTES } from '../../../agent/api/engine/permissions.ts';
import { API_VERSION } from '../../../agent/api/engine/version.ts';
import { SHOAL_VERSION } from '../../../shared/version.ts';
import { ADVICE } from './advice.ts';
import { ALERT_SINKS } from './alert-sinks.ts';
import { AUTOSCALING } from './autoscaling.ts';
import { BINDS } from './binds.ts';
import { CERTIFICATES } from './certificates.ts';
import { CLUSTER } from './cluster.ts';
import { CLUSTER_VOLUMES } from './cluster-volumes.ts';
import { DISK_USAGE } from './disk-usage.ts';
import { DNS } from './dns.ts';
import { DOCKER_ADDITIONS } from './docker-additions.ts';
import { FLOATING_ADDRESSES } from './floating-addresses.ts';
import { withDerivedSchemas } from './from-types.ts';
import { GIT } from './git.ts';
import { HOST } from './host.ts';
import { HTTP_ROUTES } from './http-routes.ts';
import { IMAGES } from './images.ts';
import type { Body, Operation, Response, Section } from './operation.ts';
import { RELEASES } from './releases.ts';
import { object, ref, type Schema, string } from './schema.ts';
import { SERVICES } from './services.ts';
import { TASK_LOGS } from './task-logs.ts';
import { USERS } from './users.ts';
import { VOLUMES } from './volumes.ts';

const SECTIONS: readonly Section[] = [
  SERVICES,
  RELEASES,
  GIT,
  AUTOSCALING,
  ADVICE,
  TASK_LOGS,
  HTTP_ROUTES,
  CLUSTER,
  CERTIFICATES,
  DNS,
  FLOATING_ADDRESSES,
  ALERT_SINKS,
  USERS,
  IMAGES,
  VOLUMES,
  CLUSTER_VOLUMES,
  BINDS,
  DISK_USAGE,
  HOST,
  DOCKER_ADDITIONS,
];

/** All described routes, by the pattern with which they are registered. */
export const OPERATIONS: ReadonlyMap<string, Operation> = new Map(
  SECTIONS.flatMap(({ operations }) => Object.entries(operations)),
);

const WRITTEN_SCHEMAS: Readonly<Record<string, Schema>> = Object.assign(
  { Error: object({ message: string('What failed and why.') }) },
  ...SECTIONS.map(({ schemas = {} }) => schemas),
);

const INTRODUCTION = `Shoal serves Docker's Engine API. This document describes the routes and fields that Shoal adds to it.
Operations with \`x-shoal-extends-docker\` are Docker's routes, and only the additions to them are described.

    curl --unix-socket /run/shoal/shoal.sock http://host/services/web/explain

Every path also works with a version prefix such as \`/v${API_VERSION}\`. Cluster routes return 503 on a host that is not a manager.
Field names in requests are case-insensitive, and a null field is the same as an absent one unless its description differs.

\`x-shoal-permission\` states what a user needs: a minimum \`role\`, whether the object must be in the user's scope (\`scoped\`), and
whether the hosts permission is required (\`hosts\`). Administrators and clients of the Unix socket have all permissions.
See docs/guides/access.md.
`;

/** Descriptions of path parameters, by the end of the path up to the parameter. */
const PATH_PARAMETERS: Readonly<Record<string, string>> = {
  'addresses/{address}': 'The floating IP address.',
  'configs/{id}': 'ID or name of the config.',
  'containers/{id}': 'ID or name of the container.',
  'exec/{id}': 'ID of the exec instance.',
  'distribution/{name*}': 'Name of the image. It can contain slashes.',
  'images/{name*}': 'Name or ID of the image. The name can contain slashes.',
  'networks/{id}': 'ID or name of the network.',
  'nodes/{id}': 'ID or name of the node.',
  'nodes/{node}': 'ID or name of the node.',
  'packages/{digest}': 'SHA-256 of the package.',
  'releases/{number}': 'Number of the release.',
  'stacks/{name}': 'Name of the stack.',
  'ports/{port}': 'TCP port from 1 to 65535.',
  'secrets/{id}': 'ID or name of the secret.',
  'services/{id}': 'ID or name of the service.',
  'snapshots/{snapshot}': 'ID or name of the snapshot.',
  'tasks/{id}': 'ID of the task.',
  'tokens/{id}': 'ID or name of the token.',
  'sinks/{name}': 'The name of the sink.',
  'certificates/{host}': 'A host name of a route, as written in the route.',
  'users/{name}': 'Name of the user.',
  'volumes/{name}': 'Name of the volume.',
  'locations/{name}': 'Name of the volume.',
};

/** Renders the OpenAPI description of Shoal's additions to the Engine API. */
export function renderOpenApi(): string {
  const paths: Record<string, Record<string, unknown>> = {};
  for (const { name, operations } of SECTIONS) {
    for (const [pattern, operation] of Object.entries(operations)) {
      const [method = '', path = ''] = pattern.replace('*}', '}').split(' ');
      const rendered = operationObject(pattern, operation, name);
      paths[path] = { ...paths[path], [method.toLowerCase()]: rendered };
    }
  }
  const document = {
    openapi: '3.1.0',
    info: {
      title: 'Shoal API extensions',
      version: SHOAL_VERSION,
      description: INTRODUCTION,
      license: { name: 'Apache License 2.0', identifier: 'Apache-2.0' },
    },
    servers: [
      {
        url: 'https://{host}:2376',
        description: 'A host with remote access. The Unix socket serves the same routes over HTTP.',
        variables: { host: { default: 'localhost' } },
      },
    ],
    security: [{ certificate: [] }, { certificate: [], token: [] }],
    tags: SECTIONS.map(({ name, description }) => ({ name, description })),
    paths,
    components: {
      securitySchemes: {
        certificate: { type: 'mutualTLS', description: 'The common name identifies the user.' },
        token: { type: 'http', scheme: 'bearer', description: 'Only managers accept tokens.' },
      },
      responses: {
        Error: responseObject({ description: 'The request failed.', schema: ref('Error') }),
      },
      schemas: withDerivedSchemas(WRITTEN_SCHEMAS, paths),
    },
  };
  const notice =
    '# Generated by `npm run docs` from docs/generate/openapi/. Do not edit this file.';
  return `${notice}\n${dump(document, { noRefs: true, lineWidth: -1 })}`;
}

function operationObject(pattern: string, operation: Operation, tag: string) {
  const { id, summary, description, extendsDocker, query, headers, body, responses } = operation;
  const parameters = [
    ...parameterObjects('path', pathParameters(pattern)),
    ...parameterObjects('query', query),
    ...parameterObjects('header', headers),
  ];
  return {
    operationId: id,
    tags: [tag],
    summary,
    ...(description !== undefined && { description }),
    'x-shoal-permission': permissionOf(pattern, operation),
    ...(extendsDocker && { 'x-shoal-extends-docker': true }),
    ...(parameters.length > 0 && { parameters }),
    ...(body && { requestBody: { required: true, content: contentOf(body) } }),
    responses: {
      ...Object.fromEntries(
        Object.entries(responses).map(([status, each]) => [status, responseObject(each)]),
      ),
      default: { $ref: '#/components/responses/Error' },
    },
  };
}

function permissionOf(pattern: string, { role, isScoped = false }: Operation) {
  const hosts = !UNRESTRICTED_ROUTES.has(pattern) && !OPERATOR_ROUTES.has(pattern);
  if (!hosts && role === undefined) throw new Error(`${pattern}: the required role is missing`);
  return { role: role ?? 'viewer', scoped: isScoped, hosts };
}

function pathParameters(pattern: string): Record<string, Schema> {
  const found = [...pattern.matchAll(/\w+\/\{(\w+)\*?\}/g)].map(([key, name]) => {
    const description = PATH_PARAMETERS[key];
    if (description === undefined) throw new Error(`${pattern}: ${key} has no description`);
    return [name, string(description)];
  });
  return Object.fromEntries(found);
}

function parameterObjects(place: string, fields: Readonly<Record<string, Schema>> = {}) {
  const { properties = {}, required = [] } = object(fields);
  return Object.entries(properties).map(([name, { description, ...schema }]) => ({
    name,
    in: place,
    description,
    required: required.includes(name),
    schema,
  }));
}

function responseObject({ description, headers, ...body }: Response) {
  const headerObjects = Object.entries(headers ?? {}).map(([name, { description, ...schema }]) => [
    name,
    { description, schema },
  ]);
  return {
    description,
    ...(headers && { headers: Object.fromEntries(headerObjects) }),
    ...((body.schema ?? body.type) !== undefined && { content: contentOf(body) }),
  };
}

function contentOf({ schema, type = 'application/json' }: Body) {
  return { [type]: schema === undefined ? {} : { schema } };
}
