import type { Role } from '../../../shared/access/roles.ts';
import type { Schema } from './schema.ts';

/** A request or response body. It is JSON unless `type` names another media type. */
export type Body = Readonly<{ schema?: Schema; type?: string }>;

export type Response = Body &
  Readonly<{ description: string; headers?: Readonly<Record<string, Schema>> }>;

/** The description of one route. */
export type Operation = Readonly<{
  id: string;
  summary: string;
  description?: string;
  /** The role that the managers require. Whether the route requires the hosts permission is derived from the code. */
  role?: Role;
  /** True if the object must be in the caller's scope. */
  isScoped?: boolean;
  /** True for a route of Docker's API, of which only Shoal's additions are described. */
  extendsDocker?: boolean;
  /** Query parameters. A parameter is required unless its name ends in `?`. The same applies to `headers`. */
  query?: Readonly<Record<string, Schema>>;
  headers?: Readonly<Record<string, Schema>>;
  body?: Body;
  /** Responses by status code. Errors are described once for all routes, unless a client must handle one. */
  responses: Readonly<Record<number, Response>>;
}>;

/** A group of routes, which becomes an OpenAPI tag. */
export type Section = Readonly<{
  name: string;
  description: string;
  /** The schemas that are not derived from a type. */
  schemas?: Readonly<Record<string, Schema>>;
  /** Operations by the pattern with which the route is registered. */
  operations: Readonly<Record<string, Operation>>;
}>;

export const DONE = { 200: { description: 'The request succeeded.' } };
export const NO_CONTENT = { 204: { description: 'The request succeeded.' } };

/** Returns the responses of a route that returns JSON. */
export function returns(description: string, schema: Schema, status = 200) {
  return { [status]: { description, schema } };
}
