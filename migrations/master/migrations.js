import journal from './meta/_journal.json';
import m0000 from './0000_first.sql';
import m0001 from './0001_operator_api.sql';
import m0002 from './0002_completed_tasks.sql';
import m0003 from './0003_audit.sql';
import m0004 from './0004_long_texts.sql';
import m0005 from './0005_filters_in_memory.sql';
import m0006 from './0006_access.sql';
import m0007 from './0007_records.sql';
import m0008 from './0008_built_ins.sql';
import m0009 from './0009_log.sql';
import m0010 from './0010_claims.sql';
import m0011 from './0011_compression.sql';
import m0012 from './0012_apps.sql';
import m0013 from './0013_volumes.sql';
import m0014 from './0014_sidecars.sql';
import m0015 from './0015_kept.sql';
import m0016 from './0016_fleets.sql';

  export default {
    journal,
    migrations: {
      m0000,
m0001,
m0002,
m0003,
m0004,
m0005,
m0006,
m0007,
m0008,
m0009,
m0010,
m0011,
m0012,
m0013,
m0014,
m0015,
m0016
    }
  }
  