// In the long run, these tests run in every manner.
import './operator-tasks.e2e.spec';
