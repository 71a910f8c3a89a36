import { resticSuite } from './restic-suite.ts';

resticSuite('bookworm');
