// In the long run, the programs of every release run.
import './programs.e2e.spec';
