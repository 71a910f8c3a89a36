import type { Migration } from '../types.ts';
import { ALERT_DETAILS } from './alert-details.ts';
import { HOST_MIGRATION } from './host/migration.ts';
import { OPERATING_POINTS } from './operating-points.ts';
import { READY_TIME } from './ready-time.ts';
import {
  MOVE_PROBLEM_CODE,
  STOP_CODE,
  TASK_STATUS_CODE,
  UPDATE_STATUS_CODE,
} from './reason-codes.ts';
import { S3_PROFILE } from './s3-profile.ts';
import { SINK_FAILURE } from './sink-failure.ts';
import { STANDALONE_VOLUMES } from './standalone-volumes.ts';
import { TASK_SEQUENCE } from './task-sequence.ts';
import { UNDO_OMISSION } from './undo-omission.ts';
import { CONFIG_COPIES, SECRET_COPIES } from './utf8-copies.ts';

/** Converts the shapes that the releases up to 0.7.0 have written. */
export const FORMAT_2: Migration = {
  format: 2,
  store: {
    conversions: [
      SECRET_COPIES,
      CONFIG_COPIES,
      TASK_STATUS_CODE,
      STOP_CODE,
      READY_TIME,
      TASK_SEQUENCE,
      UPDATE_STATUS_CODE,
      MOVE_PROBLEM_CODE,
      ALERT_DETAILS,
      SINK_FAILURE,
      STANDALONE_VOLUMES,
      S3_PROFILE,
      OPERATING_POINTS,
      UNDO_OMISSION,
    ],
  },

  host: HOST_MIGRATION,
};
