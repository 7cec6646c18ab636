// In the long run, these tests apply the printed SQL at every version.
import './own-migrations.slow.spec';
