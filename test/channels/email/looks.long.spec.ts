// In the long run, these tests run with screenshots.
import './looks.e2e.spec';
