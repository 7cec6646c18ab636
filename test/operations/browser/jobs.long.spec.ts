// In the long run, these tests run in every manner.
import './jobs.e2e.spec';
