// The OpenAPI description is derived from the types in this directory and their comments.

/**
 * @asType integer
 * @format int64
 */
export type Integer = number;

/** @format date-time */
export type Timestamp = string;

export type StringMap = Readonly<Record<string, string>>;

/** The fields that all Swarm objects have. An update must name the current `Version.Index`. */
export type SwarmObjectJson = Readonly<{
  ID: string;
  Version: Readonly<{ Index: number }>;
  CreatedAt?: string;
  UpdatedAt?: string;
}>;

/** A log, volume or secret driver. */
export type DriverJson = Readonly<{ Name?: string; Options?: StringMap }>;
