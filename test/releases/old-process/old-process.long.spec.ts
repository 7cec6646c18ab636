// In the long run, these tests run with every supported release.
import './old-process.e2e.spec';
