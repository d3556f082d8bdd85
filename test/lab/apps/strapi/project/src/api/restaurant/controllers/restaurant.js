module.exports = require("@strapi/strapi").factories.createCoreController("api::restaurant.restaurant");
