// In the long run, these tests run in all looks, with screenshots.
import './looks.e2e.spec';
