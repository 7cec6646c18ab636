// In the long run, these tests upgrade every database in every way.
import './upgrade.slow.spec';
