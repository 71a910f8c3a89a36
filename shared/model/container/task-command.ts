// The request with which the leader runs a command in a task on any node.

import { int64, struct, text, texts } from '../../json/codec.ts';

export const TASK_COMMAND_PATH = '/task-command';
export const TASK_COMMAND_TIMEOUT_MS = 30_000;

/** `input` is the command's standard input. Secrets belong there, because arguments and variables are visible on the node. */
export type TaskCommand = { containerId: string; command: string[]; input: string };
export type TaskCommandResult = { exitCode: number; output: string };

export const taskCommandJson = struct<TaskCommand>({
  containerId: ['Container', text],
  command: ['Command', texts],
  input: ['Input', text],
});

export const taskCommandResultJson = struct<TaskCommandResult>({
  exitCode: ['ExitCode', int64],
  output: ['Output', text],
});
