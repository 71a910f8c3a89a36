import { declareBatch } from './batch.ts';

declareBatch(0, 4);
