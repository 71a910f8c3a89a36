import type { Integer, StringMap } from './common.ts';

/** The response of `GET /stacks/{name}/values`. */
export type StackValuesJson = Readonly<{
  /** Changes with the values. It is 0 if the stack has none. */
  Revision: Integer;
  Variables: StringMap;
  /** The content of each file in base64, by its path relative to the project. */
  Files: StringMap;
  /** UTF-8 copies, in base64, of the files that were stored in another encoding. Absent if the daemon or the leader runs 0.7.0. */
  Utf8Files?: StringMap;
  /** The credentials of each registry, in the JSON form of `X-Registry-Auth`. */
  Logins: StringMap;
  /** The variables that `x-generate` declares. Existing data can depend on them. */
  Generated: readonly string[];
  /** The env files whose variables were imported. */
  Imported: readonly string[];
  /**
   * The variables and files that version 0.7.0 has stored. Such a variable does not reach services through `env_file`.
   * Absent while a manager runs 0.7.0, in which case that applies to all of them.
   */
  Legacy?: readonly string[];
  /** The variables that `shoal env rotate` has changed. Absent if there are none. */
  Rotated?: readonly string[];
  /** Absent until all managers support `shoal env rotate`. */
  History?: ValueHistoryJson;
  /** Why the caller cannot store values. */
  Obstacle?: string;
}>;

export type ValueHistoryJson = Readonly<{
  /** The times at which variables and files were replaced or removed, oldest first. */
  Changes: readonly ValueChangeJson[];
  Accounts: readonly DatabaseAccountJson[];
}>;

export type ValueChangeJson = Readonly<{
  Name: string;
  At: string;
  /** Whether the value from before this change is the present one again. */
  Reverted: boolean;
}>;

/** An account of PostgreSQL, MariaDB or MySQL whose password is or was a stored variable. */
export type DatabaseAccountJson = Readonly<{
  Service: string;
  User: string;
  /** The stored variables whose present value is the password. */
  Variables: readonly string[];
  /** The result of the last change of the password in the database. Absent if none was necessary. */
  State?: 'pending' | 'set' | 'failed';
  Problem?: string;
}>;

/** The body of `POST /stacks/{name}/values`. The values that it does not name stay. */
export type StackValuesChangeJson = Readonly<{
  Variables?: StringMap;
  Files?: StringMap;
  Logins?: StringMap;
  Generated?: readonly string[];
  Imported?: readonly string[];
  /** The variables with which the password of a database changes from now on, when a release applies them. */
  Rotated?: readonly string[];
  /** The values from the project's files that `Variables` replace. They count as earlier stored values. Ignored for a variable that is already stored. */
  Replaced?: StringMap;
  /** The names of the variables, files and registries to remove. */
  Unset?: readonly string[];
  /** Refuses the request with status 409 if one of `Variables` already has another value. */
  IfAbsent?: boolean;
}>;
