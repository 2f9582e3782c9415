require('./main.js')('delete');
