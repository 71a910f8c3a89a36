import { declareBatch } from './batch.ts';

declareBatch(1, 4);
